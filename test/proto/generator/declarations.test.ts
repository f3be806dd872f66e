import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  exportedTypes,
  parseContract,
  writeDeclarations,
  writeDomainTypes,
  writeMethodTables,
} from '../../../proto/generator/contract.ts';

const CONTRACT = `
syntax = "proto3";
package skep.v1;

// What is asked.
message AskRequest {
  // Name or id.
  string reference = 1;
  string order = 2; // first, last
  Speed speed = 7;
  optional string side = 8; // left, right; absent = left
  optional double since_ms = 3;
  repeated Task tasks = 4;
  // Absent or empty = all.
  repeated string kinds = 5;
  map<string, bytes> parts = 6;
}

// --- a part of the file ---

message AskResponse {}

enum Speed { SLOW = 0; FAST = 1; }

message Task {
  string id = 1;
}
`;

describe('the generated declarations', () => {
  it('contain comments, allowed values and optional fields, and import existing types', () => {
    const domain = new Map(exportedTypes('export interface Task {\n}\n').map((name) => [name, 'task.ts']));
    assert.equal(
      writeDeclarations(parseContract([CONTRACT]), domain),
      `// Written by proto/generate.sh from the .proto files.
import type { Task } from '../../lib/domain/task.ts';
import type { GeneratedMessage } from '../codec.ts';

export type Speed = 'SLOW' | 'FAST';

/** What is asked. */
export interface AskRequest {
  /** Name or id. */
  readonly reference: string;
  readonly order: 'first' | 'last';
  readonly speed: Speed;
  /** left, right; absent = left */
  readonly side?: 'left' | 'right';
  readonly sinceMs?: number;
  readonly tasks: readonly Task[];
  /** Absent or empty = all. */
  readonly kinds?: readonly string[];
  readonly parts: Readonly<Record<string, Uint8Array>>;
}

export type AskResponse = Record<string, never>;

export declare const skep: {
  readonly v1: {
    readonly AskRequest: GeneratedMessage<AskRequest>;
    readonly AskResponse: GeneratedMessage<AskResponse>;
    readonly Task: GeneratedMessage<Task>;
  };
};
`,
    );
  });
});

describe('the generated domain types', () => {
  it('do not contain types that exist in the domain', () => {
    const objects = `
syntax = "proto3";
package skep.v1;

message Hive {
  string kind = 1; // always hive
  Frame frame = 2;
  // Absent or empty = none.
  map<string, string> notes = 3;
}

message Frame {}

message Change {}
`;
    assert.equal(
      writeDomainTypes(parseContract([objects]), new Map([['Frame', 'frame.ts']])),
      `// Written by proto/generate.sh from proto/objects.proto.
import type { Frame } from '../frame.ts';

export interface Hive {
  readonly kind: 'hive';
  readonly frame: Frame;
  /** Absent or empty = none. */
  readonly notes?: Readonly<Record<string, string>>;
}
`,
    );
  });
});

describe('the generated method tables', () => {
  const service = `
syntax = "proto3";
package skep.v1;

// What is asked.
service Queries {
  // Once.
  rpc Ask(AskRequest) returns (skep.v1.Answer);
  rpc Follow(AskRequest) returns (stream Answer);
  rpc Send(stream RaftFrame) returns (Answer);
  rpc Talk(stream AskRequest) returns (stream Answer);
}
`;

  it('contain the kind, path and codecs of each method', () => {
    const tables = writeMethodTables(parseContract([service]));
    const ask = 'messageCodec(skep.v1.AskRequest)';
    const answer = 'messageCodec(skep.v1.Answer)';
    assert.ok(
      tables.endsWith(`
/** What is asked. */
export const queriesMethods = /* @__PURE__ */ (() => ({
  /** Once. */
  ask: unary('/skep.v1.Queries/Ask', ${ask}, ${answer}, {}),
  follow: serverStream('/skep.v1.Queries/Follow', ${ask}, ${answer}, {}),
  send: clientStream('/skep.v1.Queries/Send', raftFrameCodec, ${answer}, {}),
  talk: bidi('/skep.v1.Queries/Talk', ${ask}, ${answer}, {}),
}))();
`),
      tables,
    );
  });
});
