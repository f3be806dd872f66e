// Makes protobufjs decode 64-bit integers as numbers instead of Long objects. This is safe, because all integers in the
// protocol fit in a double. Must be imported before any generated class.
import protobuf from 'protobufjs/minimal.js';

protobuf.util.Long = undefined as unknown as typeof protobuf.util.Long;
protobuf.configure();
