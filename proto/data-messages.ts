const NO_DATA = new Uint8Array();

export async function* dataOf(
  messages: AsyncIterable<{ readonly data: Uint8Array }>,
): AsyncGenerator<Uint8Array> {
  for await (const { data } of messages) yield data;
}

/** Returns the messages of an upload: first the header, then the data. */
export async function* uploadMessages<Header>(
  header: Header,
  input: AsyncIterable<Uint8Array>,
): AsyncGenerator<{ readonly header?: Header; readonly data: Uint8Array }> {
  yield { header, data: NO_DATA };
  for await (const data of input) yield { data };
}
