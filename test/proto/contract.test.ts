import assert from 'node:assert/strict';
import path from 'node:path';
import { after, describe, it } from 'node:test';
import { parseContract, readContract } from '../../proto/generator/contract.ts';
import { repositoryRoot } from '../tidy/repository.ts';
import { differences } from './contract-fit.ts';
import { openShapes, type Shape, type ShapeField } from './type-shapes.ts';

const root = repositoryRoot();

describe('the types of messages', () => {
  const reader = openShapes(root);
  after(() => reader.close());

  it('match the .proto files', async () => {
    const contract = await readContract(path.join(root, 'proto'));
    const shapes = reader.messages();
    assert.deepEqual([...shapes.keys()].sort(), contract.messages.map(({ name }) => name).sort());
    const found = [...shapes].flatMap(([name, shape]) => differences(contract, name, shape));
    assert.deepEqual([...new Set(found)], []);
  });

  it('have all fields if a codec handles each kind separately', async () => {
    const contract = await readContract(path.join(root, 'proto'));
    const item = reader.declared('lib/domain/assignment.ts', 'AssignmentItem');
    assert.deepEqual(differences(contract, 'AssignmentItem', item), [
      // These fields belong to networks and containers of one node, which managers do not send.
      'AssignmentItem.links: the message lacks it, so it is lost on the wire',
      'AssignmentItem.macAddress: the message lacks it, so it is lost on the wire',
      'AssignmentItem.local: the message lacks it, so it is lost on the wire',
      'AssignmentItem.mtu: the message lacks it, so it is lost on the wire',
      'AssignmentItem.separatesMembers: the message lacks it, so it is lost on the wire',
    ]);
  });
});

describe('the comparison of a type with its message', () => {
  const contract = parseContract([
    `syntax = "proto3"; package skep.v1;
     enum State { NEW = 0; OLD = 1; }
     message Port { uint32 number = 1; }
     message Thing {
       string kind = 1;
       string protocol = 2; // tcp, udp
       optional double size = 3;
       repeated Port ports = 4;
       State state = 5;
     }`,
  ]);
  const one = (shape: Shape, isOptional = false): ShapeField => ({ shape, isOptional });
  const object = (fields: Readonly<Record<string, ShapeField>>): Shape => ({
    kind: 'object',
    fields: new Map(Object.entries(fields)),
  });
  const fields = {
    kind: one({ kind: 'string', values: ['thing'] }),
    protocol: one({ kind: 'string', values: ['udp', 'tcp'] }),
    size: one({ kind: 'number' }, true),
    ports: one({ kind: 'list', item: object({ number: one({ kind: 'number' }) }) }, true),
    state: one({ kind: 'string', values: ['NEW', 'OLD'] }),
  };
  const placesWith = (changed: Readonly<Record<string, ShapeField>>): readonly string[] =>
    differences(contract, 'Thing', object({ ...fields, ...changed }));

  it('finds no differences in equal definitions', () => {
    assert.deepEqual(placesWith({}), []);
  });

  it('finds missing fields at any depth', () => {
    assert.deepEqual(placesWith({ extra: one({ kind: 'number' }) }), [
      'Thing.extra: the message lacks it, so it is lost on the wire',
    ]);
    assert.deepEqual(placesWith({ ports: one({ kind: 'list', item: object({}) }) }), [
      'Thing.ports → Port.number: the type lacks it',
    ]);
  });

  it('finds different types, values and optional fields', () => {
    assert.deepEqual(
      placesWith({
        protocol: one({ kind: 'string', values: ['tcp', 'sctp'] }),
        size: one({ kind: 'string', values: [] }),
        state: one({ kind: 'string', values: ['NEW'] }),
      }),
      [
        'Thing.protocol: tcp, udp in the message, sctp, tcp in the type',
        'Thing.size: optional only in the message',
        'Thing.size: a number in the message, a string in the type',
        'Thing.state: NEW, OLD in the message, NEW in the type',
      ],
    );
  });
});
