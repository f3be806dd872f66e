/**
 * A program for `node -e` in a container. It sends 100 queries a second for its arguments (`NAME=ANSWER`), over UDP and
 * TCP, and repeats none. It prints a line for each result. After SIGTERM, it waits for the open queries.
 */
export const STEADY_QUERIES = `
const questions = process.argv.slice(1).map((word) => word.split("="));
const encode = (name) => name.split(".").flatMap((label) => [label.length, ...Buffer.from(label)]);
let count = 0;
const timer = setInterval(() => {
  const [name, answer] = questions[count % questions.length];
  const isTcp = Math.floor(count++ / questions.length) % 10 === 0;
  const isReverse = name.endsWith(".arpa");
  const query = [0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, ...encode(name), 0, 0, isReverse ? 12 : 1, 0, 1];
  const expected = Buffer.from(isReverse ? encode(answer) : answer.split(".").map(Number));
  const socket = isTcp ? require("net").connect(53, "169.254.1.1") : require("dgram").createSocket("udp4");
  const end = (result) => {
    clearTimeout(deadline);
    if (isTcp) socket.destroy(); else socket.close();
    console.log(result === "ok" ? result : name + ": " + result);
  };
  const deadline = setTimeout(end, 20000, "lost");
  socket.on("error", ({ code }) => end(code));
  socket.on(isTcp ? "data" : "message", (response) => end(response.includes(expected) ? "ok" : "wrong"));
  if (isTcp) socket.write(Buffer.from([0, query.length, ...query]));
  else socket.send(Buffer.from(query), 53, "169.254.1.1");
}, 10);
process.on("SIGTERM", () => clearInterval(timer));`;

/** Returns each result in the program's output once. */
export function resultsOf(output: string): readonly string[] {
  return [...new Set(output.trim().split('\n'))];
}
