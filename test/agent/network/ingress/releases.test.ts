import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { after, before, describe, it } from 'node:test';
import type { IngressState, TrafficSplit } from '../../../../lib/domain/assignment.ts';
import { BLANK_INGRESS } from '../../../../lib/ingress/ingress.ts';
import { portChanges } from '../../../../lib/ingress/version-ports.ts';
import { makeFolder } from '../../../harness/folder.ts';
import { sampleService } from '../../../manager/store/store-samples.ts';
import { type IngressHost, startIngressHost } from './ingress-namespace.ts';
import { stateOf as sitesOf } from './sites.ts';

const skip = process.getuid?.() === 0 && existsSync('/usr/sbin/haproxy') ? false : 'needs root and HAProxy';
const PORT = 8080;
const OLD = '127.0.0.2';
const NEW = '127.0.0.3';

/** Returns the state of a service with tasks of two versions. */
function stateOf(split: TrafficSplit, addresses: readonly string[] = [OLD, NEW]): IngressState {
  const routes = ['', '/api'].map((path) => ({ host: 'shop.example', path, port: PORT }));
  return {
    networkId: 'ingress',
    balancers: [
      {
        ...{ kind: 'balancer', id: 'shop', name: 'shop', mode: 'vip', vips: [], ports: [], split },
        routing: { redirects: [], routes },
      },
    ],
    backends: addresses.map((address) => ({
      ...{ kind: 'backend', id: address, serviceId: 'shop', nodeId: 'n', ready: true },
      taskName: `shop.1.${address}`,
      attachments: [{ networkId: 'ingress', address, aliases: [] }],
      ...(address === NEW ? { isNew: true } : {}),
    })),
    certificates: [],
    challenges: [],
  };
}

describe('web requests for two versions of a service', { skip }, () => {
  let host: IngressHost;

  before(async () => {
    host = startIngressHost(makeFolder());
    for (const address of [OLD, NEW]) await host.serve(address, PORT);
  });
  after(() => host?.close());

  const apply = async (state: IngressState) => assert.deepEqual(await host.apply(state), []);
  const ask = async (cookie = '', path = '/') => {
    const headers = cookie === '' ? {} : { cookie };
    const answer = await host.ask({ scheme: 'http', host: 'shop.example', path, headers });
    const set = [answer.headers['set-cookie'] ?? []].flat()[0] ?? '';
    return { address: (JSON.parse(answer.body) as { address: string }).address, set };
  };
  /** Returns the responses for `count` new visitors. */
  const askOften = async (count: number) => {
    const answers = [];
    for (let place = 0; place < count; place++) answers.push(await ask());
    return answers;
  };
  const cookieOf = (set: string) => set.split(';', 1)[0] ?? '';

  it('reach an old task at its own ports, when domains swap or merge theirs', async () => {
    const routesOf = (ports: readonly number[]) =>
      ports.map((port, at) => ({ host: `${at}.example`, path: '', port }));
    const specOf = (ports: readonly number[]) => ({
      ...sampleService('web', 'web').spec,
      ingress: { ...BLANK_INGRESS, routes: routesOf(ports) },
    });
    await host.serve(OLD, 9000);
    const before = [PORT, 9000];
    for (const ports of [before, [9000, PORT], [9000, 9000], [PORT, PORT], [7000, 7000], before]) {
      const state = sitesOf({ web: { routes: routesOf(ports), tasks: [OLD] } });
      const ownTargets = portChanges(specOf(ports), specOf(before));
      await apply({ ...state, backends: state.backends.map((one) => ({ ...one, ownTargets })) });
      for (const route of routesOf(before)) {
        const { body } = await host.ask({ scheme: 'http', host: route.host, path: '/port' });
        assert.equal(body, String(route.port), ports.join());
      }
    }
  });

  it('reach the new version in exactly the configured share, and one version per visitor', async () => {
    await apply(stateOf({ release: '', share: 0 }));
    await apply(stateOf({ release: 'r-2', share: 10 }));
    const answers = await askOften(60);
    assert.equal(answers.filter(({ address }) => address === NEW).length, 6);
    const [onNew, onOld] = [NEW, OLD].map((address) => answers.find((answer) => answer.address === address));
    assert.match(onNew?.set ?? '', /^skep-version=r-2; Path=\/; HttpOnly; SameSite=Lax$/);
    for (let place = 0; place < 30; place++) {
      const wanted = place % 2 === 0 ? onNew : onOld;
      assert.deepEqual(await ask(cookieOf(wanted?.set ?? '')), { address: wanted?.address, set: '' });
    }
    assert.match((await ask('', '/api/a')).set, /; Path=\/api;/);
    // With a larger share, visitors can only move to the new version.
    await apply(stateOf({ release: 'r-2', share: 100 - 1 }));
    assert.equal((await ask(cookieOf(onNew?.set ?? ''))).address, NEW);
    const moved = await ask(cookieOf(onOld?.set ?? ''));
    assert.notEqual(moved.set, '');
    // After the release, cookies have no effect.
    await apply(stateOf({ release: '', share: 0 }, [OLD]));
    assert.deepEqual(await ask(cookieOf(onNew?.set ?? '')), { address: OLD, set: '' });
  });

  it('remain balanced if visitors of the new version send more requests than others', async () => {
    await apply(stateOf({ release: 'r-3', share: 50 }));
    const onNew = (await askOften(4)).find(({ address }) => address === NEW);
    for (let place = 0; place < 20; place++) await ask(cookieOf(onNew?.set ?? ''));
    const answers = await askOften(18);
    assert.deepEqual(new Set(answers.map(({ address }) => address)), new Set([OLD]));
  });

  it('are all sent to the version that has tasks', async () => {
    await apply(stateOf({ release: 'r-4', share: 50 }, [OLD]));
    assert.deepEqual(new Set((await askOften(4)).map(({ address }) => address)), new Set([OLD]));
    await apply(stateOf({ release: 'r-4', share: 50 }, [NEW]));
    assert.deepEqual(new Set((await askOften(4)).map(({ address }) => address)), new Set([NEW]));
  });
});
