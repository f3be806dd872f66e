// Uses testcontainers as a project's tests would: starts a web server and a client in a separate network, and prints
// the results as JSON. DOCKER_HOST selects the engine.
import { GenericContainer, Network, Wait } from 'testcontainers';

const IMAGE = 'hello-web:1';
/** The port of the web server. */
const PORT = 8080;

// Keeps the process alive while it reads logs, as a test runner would.
setInterval(() => undefined, 1_000);

const network = await new Network().start();
const web = await new GenericContainer(IMAGE)
  .withNetwork(network)
  .withNetworkAliases('web')
  .withEnvironment({ BEE: 'busy' })
  .withCopyContentToContainer([{ content: 'wax', target: '/www/wax' }])
  .withExposedPorts(PORT)
  .withWaitStrategy(Wait.forHttp('/healthz', PORT))
  .start();
const answer = await fetch(`http://${web.getHost()}:${web.getMappedPort(PORT)}/wax`);
const result = await web.exec(['sh', '-c', 'echo "$BEE"; exit 4']);
const client = await new GenericContainer(IMAGE)
  .withNetwork(network)
  .withCommand(['sh', '-c', `wget -qO- http://web:${PORT}/wax; echo; echo ready; sleep 1000`])
  .withWaitStrategy(Wait.forLogMessage('ready'))
  .start();
const lines: string[] = [];
for await (const line of await client.logs()) {
  lines.push(String(line));
  if (lines.join('').includes('ready')) break;
}
await client.stop();
await web.stop();
await network.stop();
console.log(
  JSON.stringify({
    answer: await answer.text(),
    exec: { output: result.output.trim(), exitCode: result.exitCode },
    client: lines.join('').trim().split(/\s+/),
  }),
);
process.exit(0);
