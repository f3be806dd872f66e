export interface Codec<T> {
  encode(value: T): Uint8Array;
  /** Throws for invalid bytes. */
  decode(bytes: Uint8Array): T;
  /** Encodes the message in pieces; absent when it can only be encoded as a whole. */
  encodePieces?(value: T): Generator<Uint8Array, void>;
}

/** The part of a generated message class that codecs use. `T` is the type of its plain data. */
export interface GeneratedMessage<T> {
  fromObject(value: T): object;
  encode(message: object): { finish(): Uint8Array };
  decode(bytes: Uint8Array): object;
  toObject(message: object, options: Record<string, unknown>): T;
}

/** The number of list items per piece. Encoding that many takes a few milliseconds. */
const ITEMS_IN_PIECE = 200;

function isLongList(value: unknown): value is readonly unknown[] {
  return Array.isArray(value) && value.length > ITEMS_IN_PIECE;
}

/** Distributes the long lists over several messages whose concatenated bytes decode as `message`. */
function* splitLists<T extends object>(message: T): Generator<T, void> {
  if (!Object.values(message).some(isLongList)) {
    yield message;
    return;
  }
  const fields = Object.entries(message);
  yield Object.fromEntries(fields.filter(([, value]) => !isLongList(value))) as T;
  for (const [name, items] of fields) {
    if (!isLongList(items)) continue;
    for (let from = 0; from < items.length; from += ITEMS_IN_PIECE) {
      yield { [name]: items.slice(from, from + ITEMS_IN_PIECE) } as T;
    }
  }
}

const TO_OBJECT_OPTIONS = { defaults: true, arrays: true, objects: true, longs: Number, enums: String };

/** Decoding fills in default values. Only optional fields that are not set stay absent. */
export function messageCodec<T extends object>(type: GeneratedMessage<T>): Codec<T> {
  const encode = (value: T): Uint8Array => type.encode(type.fromObject(value)).finish();
  return {
    encode,
    decode: (bytes) => type.toObject(type.decode(bytes), TO_OBJECT_OPTIONS),
    *encodePieces(value) {
      for (const part of splitLists(value)) yield encode(part);
    },
  };
}

/** Returns a codec that converts values between their own shape and that of the message. */
export function mappedCodec<T, Wire extends object>(
  type: GeneratedMessage<Wire>,
  toWire: (value: T) => Wire,
  fromWire: (wire: Wire) => T,
): Codec<T> {
  const codec = messageCodec(type);
  return {
    encode: (value) => codec.encode(toWire(value)),
    decode: (bytes) => fromWire(codec.decode(bytes)),
  };
}
