import assert from 'node:assert/strict';
import { resolve } from 'node:path';
import { describe, it } from 'node:test';
import { UsageError } from '../../../lib/errors.ts';
import { parseMount } from '../../../lib/specification/mount.ts';

describe('--mount', () => {
  const accepted = [
    ['type=bind,source=/a,target=/b,readonly', { kind: 'bind', source: '/a', target: '/b', readOnly: true }],
    [
      'type=bind,src=/a,dst=/b,ro=false,bind-propagation=rslave',
      { kind: 'bind', source: '/a', target: '/b', readOnly: false, propagation: 'rslave' },
    ],
    ['source=data,target=/b', { kind: 'volume', source: 'data', target: '/b', readOnly: false }],
    ['type=volume,target=/b,ro', { kind: 'volume', source: '', target: '/b', readOnly: true }],
    [
      'source=nas,target=/b,volume-opt=type=nfs,volume-opt=device=:/x,"volume-opt=o=addr=10.0.0.1,rw"',
      {
        ...{ kind: 'volume', source: 'nas', target: '/b', readOnly: false },
        driver: { options: { type: 'nfs', device: ':/x', o: 'addr=10.0.0.1,rw' } },
      },
    ],
    [
      'source=data,target=/b,volume-driver=sized,volume-opt=size=5G',
      {
        ...{ kind: 'volume', source: 'data', target: '/b', readOnly: false },
        driver: { name: 'sized', options: { size: '5G' } },
      },
    ],
    [
      'type=volume,src=data,dst=/b,volume-nocopy,volume-driver=local',
      { kind: 'volume', source: 'data', target: '/b', readOnly: false, noCopy: true },
    ],
    ['type=tmpfs,target=/t', { kind: 'tmpfs', target: '/t', readOnly: false }],
    [
      'type=tmpfs,destination=/t,tmpfs-size=64m,tmpfs-mode=1770',
      { kind: 'tmpfs', target: '/t', readOnly: false, sizeBytes: 67_108_864, mode: 0o1770 },
    ],
    [
      'type=tmpfs,target=/t,tmpfs-size=10%,tmpfs-opt=exec,tmpfs-opt=uid=1000,readonly',
      { kind: 'tmpfs', target: '/t', readOnly: true, options: 'size=10%,exec,uid=1000' },
    ],
    ['type=bind,src=./conf,dst=/b', { kind: 'bind', source: '/here/conf', target: '/b', readOnly: false }],
    ['type=bind,src=.,dst=/b', { kind: 'bind', source: '/here', target: '/b', readOnly: false }],
    ['type=BIND,src=../conf,dst=/b', { kind: 'bind', source: '/conf', target: '/b', readOnly: false }],
    [
      'source=data,target=/b,volume-subpath=site/public,consistency=cached',
      { kind: 'volume', source: 'data', target: '/b', readOnly: false, subpath: 'site/public' },
    ],
  ] as const;
  for (const [text, expected] of accepted) {
    it(`accepts "${text}"`, () =>
      assert.deepEqual(
        parseMount(text, (path) => resolve('/here', path)),
        expected,
      ));
  }
  const refused = [
    '',
    'type=npipe,source=/a,target=/b',
    'type=volume,source=data',
    'source=data,target=/b,tmpfs-size=1m',
    'source=data,target=/b,bind-propagation=private',
    'source=data,target=/b,volume-nocopy=perhaps',
    'type=tmpfs,target=/b,volume-nocopy',
    'type=tmpfs,target=/b,volume-subpath=a',
    'type=tmpfs,target=/b,tmpfs-opt=shared',
    'source=data,target=/b,consistency=perhaps',
    'type=bind,target=/b',
    'type=bind,source=/a',
    'type=bind,source=/a,target=/b,tmpfs-size=1m',
    'type=tmpfs,source=/a,target=/b',
    'type=tmpfs,target=/b,tmpfs-mode=9',
    'type=tmpfs,target=/b,tmpfs-size=big',
    'type=bind,source=/a,target=/b,readonly=perhaps',
    'type=bind,source=/a,target=/b,volume-nocopy',
    'type=bind,source=/a,target=/b,bind-propagation=wild',
  ];
  for (const text of refused) {
    it(`refuses "${text}"`, () => assert.throws(() => parseMount(text), UsageError));
  }
});
