/** The start of a public key on P-256 in DER, and its whole length. */
const KEY_START = Buffer.from('3059301306072a8648ce3d0201', 'hex');
const KEY_BYTES = 91;
const AUTHORITY_KEY_ID = Buffer.alloc(20, 7);

function der(tag: number, ...parts: readonly Buffer[]): Buffer {
  const content = Buffer.concat(parts);
  const { length } = content;
  const size =
    length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
  return Buffer.concat([Buffer.of(tag, ...size), content]);
}

const sequence = (...parts: readonly Buffer[]) => der(0x30, ...parts);
const identifier = (hex: string) => der(0x06, Buffer.from(hex, 'hex'));
const time = (ms: number) =>
  der(0x17, Buffer.from(new Date(ms).toISOString().replace(/^..|[-:T]|\.\d+/g, '')));
const commonName = (name: string) =>
  sequence(der(0x31, sequence(identifier('550403'), der(0x0c, Buffer.from(name)))));

/**
 * Returns a certificate for the key of a signing request, and its identifier (RFC 9773, section 4.1). Its signature is
 * empty: only browsers check that, and the X.509 library would take most of the time of the simulation.
 */
export function quickCertificate(
  request: Buffer,
  name: string,
  serial: number,
  fromMs: number,
  untilMs: number,
) {
  const keyAt = request.indexOf(KEY_START);
  // With the leading zero that a number needs whose highest bit is set.
  const number = Buffer.of(0, 0x80, serial >> 8, serial & 0xff);
  const algorithm = sequence(identifier('2a8648ce3d040302'));
  const authorityKey = sequence(identifier('551d23'), der(0x04, sequence(der(0x80, AUTHORITY_KEY_ID))));
  const content = sequence(
    ...[der(0xa0, der(0x02, Buffer.of(2))), der(0x02, number), algorithm, commonName('stand-in')],
    ...[sequence(time(fromMs), time(untilMs)), commonName(name), request.subarray(keyAt, keyAt + KEY_BYTES)],
    der(0xa3, sequence(authorityKey)),
  );
  const text = sequence(content, algorithm, der(0x03, Buffer.of(0))).toString('base64');
  return {
    pem: `-----BEGIN CERTIFICATE-----\n${text.match(/.{1,64}/g)?.join('\n')}\n-----END CERTIFICATE-----\n`,
    id: `${AUTHORITY_KEY_ID.toString('base64url')}.${number.toString('base64url')}`,
  };
}
