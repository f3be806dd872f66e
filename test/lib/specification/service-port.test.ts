import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { UsageError } from '../../../lib/errors.ts';
import { parsePublish, parsePublishRemoval } from '../../../lib/specification/service-port.ts';

function port(publishedPort: number, targetPort: number, protocol = 'tcp', publishMode = 'ingress') {
  return { protocol, targetPort, publishedPort, publishMode };
}

describe('--publish', () => {
  const accepted = [
    ['80', [port(0, 80)]],
    [':80', [port(0, 80)]],
    ['8080:80', [port(8080, 80)]],
    ['8080:80/udp', [port(8080, 80, 'udp')]],
    ['53:53/UDP', [port(53, 53, 'udp')]],
    ['8080-8081:80-81', [port(8080, 80), port(8081, 81)]],
    ['8080-8081:80', [port(8080, 80), port(8081, 80)]],
    ['published=8080,target=80', [port(8080, 80)]],
    ['published=8080,target=80,mode=host,protocol=udp', [port(8080, 80, 'udp', 'host')]],
    ['target=80', [port(0, 80)]],
    ['target=80,published=0', [port(0, 80)]],
    ['published=8080-8081,target=80-81', [port(8080, 80), port(8081, 81)]],
  ] as const;
  for (const [text, expected] of accepted) {
    it(`accepts "${text}"`, () => assert.deepEqual(parsePublish(text), expected));
  }
  const refused = [
    '',
    '0',
    '65536',
    'a:80',
    '8080:80/icmp',
    '127.0.0.1:80',
    'localhost:8080:80',
    '8082-8080:80',
    '8080-8083:80-81',
    '80/tcp/udp',
    '1-2000:1-2000',
    'published=8080',
    'target=80,mode=routing',
    'target=80,host_ip=',
    'target=80,allow=',
    'target=80,allow=0.0.0.0',
    'target=80,allow=::ffff:10.0.0.1',
    'target=80,allow=10.0.0.0/33',
    'target=80,,mode=host',
  ];
  for (const text of refused) {
    it(`refuses "${text}" with one line`, () => {
      assert.throws(
        () => parsePublish(text),
        (thrown) => {
          assert.ok(thrown instanceof UsageError);
          assert.doesNotMatch(thrown.message, /\n/);
          return true;
        },
      );
    });
  }

  it('accepts ranges and a policy, but not the PROXY protocol', () => {
    const text = 'published=8000-8002,target=80-82,protocol=sctp,policy=source-hash,proxy-protocol=off';
    const ports = parsePublish(text);
    assert.deepEqual(
      ports.map(({ publishedPort, targetPort, protocol, policy }) => [
        ...[publishedPort, targetPort, protocol, policy],
      ]),
      [0, 1, 2].map((offset) => [8_000 + offset, 80 + offset, 'sctp', 'source-hash']),
    );
    assert.throws(
      () => parsePublish('published=80,target=80,proxy-protocol=v2'),
      /invalid port "published=80,target=80,proxy-protocol=v2"/,
    );
    assert.throws(
      () => parsePublish('published=80,target=80,policy=random'),
      /unknown policy "random"; use spread, source-hash/,
    );
    assert.throws(
      () => parsePublish('published=80,target=80,mode=host,policy=spread'),
      /invalid port "published=80,target=80,mode=host,policy=spread": a port/,
    );
    assert.throws(() => parsePublish('1-1001:1-1001'), /more than 1000 ports/);
    assert.deepEqual(
      ports.concat(parsePublish('8003:83')).filter((port) => !parsePublishRemoval('80-82')(port)),
      [{ protocol: 'tcp', targetPort: 83, publishedPort: 8_003, publishMode: 'ingress' }],
    );
  });

  it('can be removed by target port, and optionally by protocol', () => {
    const ports = parsePublish('8080:80').concat(parsePublish('53:80/udp'), parsePublish('81:81'));
    assert.deepEqual(ports.filter(parsePublishRemoval('80')), ports.slice(0, 2));
    assert.deepEqual(ports.filter(parsePublishRemoval('80/udp')), ports.slice(1, 2));
  });
});
