import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { accessOf } from '../../../../lib/access/accounts.ts';
import type { StoreObject } from '../../../../lib/domain/objects.ts';
import { STACK_LABEL } from '../../../../lib/text/labels.ts';
import { recoveryOf, withRecovery } from '../../../../manager/rules/swarm/recovery.ts';
import { cluster, network, task } from '../../api/cluster-samples.ts';
import { MANAGER } from './backed-up-swarm.ts';
import {
  app,
  bound,
  GRANT,
  host,
  META,
  NEW,
  notes,
  OLD,
  ownBackup,
  plan,
  repository,
  restored,
  swarmWith,
  WITH_DEPLOYER,
} from './old-swarm.ts';

describe('a network, secret or config with the name of one in the backup', () => {
  const KINDS = ['network', 'secret', 'config'] as const;
  type Kind = (typeof KINDS)[number];
  const objectOf = (kind: Kind, id: string, stack: string | undefined, text = 'same'): StoreObject => {
    const spec = { name: 'bill_eu_x', labels: stack === undefined ? {} : { [STACK_LABEL]: stack } };
    return kind === 'network' ? network(id, spec) : { kind, id, ...META, spec, data: Buffer.from(text) };
  };
  const oldWith = (kind: Kind, stack: string | undefined) => {
    const items = [{ name: 'bill_eu_x', id: 'saved', target: 'x', uid: '0', gid: '0', mode: 0o444 }];
    const uses = kind === 'network' ? { networks: ['saved'] } : { container: { [`${kind}s`]: { items } } };
    const web = app('bill_web', [], { ...uses, labels: { [STACK_LABEL]: 'bill' } });
    return [...OLD, host('m'), web, objectOf(kind, 'saved', stack)];
  };
  const restoreInto = (old: readonly StoreObject[], present: readonly StoreObject[], stack: string) =>
    plan(old, [...present, MANAGER], { stack });
  const forAll = (check: (kind: Kind, stack: string) => void) => {
    for (const kind of KINDS) for (const stack of ['', 'bill']) check(kind, stack);
  };

  it("does not stand for the stack's own if it is another stack's", () =>
    forAll((kind, stack) => {
      const present = [...NEW, objectOf(kind, 'present', 'bill_eu')];
      assert.throws(() => restoreInto(oldWith(kind, 'bill'), present, stack), {
        message: `the ${kind} bill_eu_x belongs to stack bill in the backup, but to stack bill_eu in this swarm`,
      });
    }));

  it('stands for an external one only with a share, if it has another owner and the swarm has deployers', () =>
    forAll((kind, stack) => {
      const [old, other] = [oldWith(kind, undefined), objectOf(kind, 'present', 'zed')];
      assert.throws(() => restoreInto(old, [...WITH_DEPLOYER, other], stack), {
        help: new RegExp(`skep share add ${kind} bill_eu_x --stack bill`),
      });
      const shares = [{ kind, name: 'bill_eu_x', stack: 'bill', createdAtMs: 0 }];
      const sharing = cluster({ id: 'new', access: { ...accessOf(undefined), grants: [GRANT], shares } });
      assert.doesNotMatch(notes(restoreInto(old, [sharing, ...NEW.slice(1), other], stack)), /belongs to/);
      assert.match(notes(restoreInto(old, [...NEW, other], stack)), /but to stack zed in this swarm/);
    }));

  it('stands for one of the same owner, and so does one that an admin has prepared', () =>
    forAll((kind, stack) => {
      for (const [saved, own] of [
        ['bill', 'bill'],
        [undefined, undefined],
        ['bill', undefined],
        [undefined, 'bill'],
      ]) {
        const result = restoreInto(
          oldWith(kind, saved),
          [...WITH_DEPLOYER, objectOf(kind, 'present', own)],
          stack,
        );
        assert.match(JSON.stringify(restored(result, 'service')), /"present"/);
      }
    }));

  it('needs a share for a stack with a deployer, if only its owner has the same name', () => {
    const deploying = (stack: string) => [
      swarmWith([{ ...GRANT, right: { role: 'deployer', stack } }]),
      ...NEW.slice(1),
    ];
    for (const [kind, owner] of [
      ['secret', undefined],
      ['secret', 'core'],
      ['network', 'core'],
    ] as const) {
      const [old, other] = [oldWith(kind, owner), objectOf(kind, 'present', owner, 'other')];
      assert.throws(() => restoreInto(old, [...deploying('bill'), other], 'bill'), {
        help: /skep share add/,
      });
      restoreInto(old, [...deploying('shop'), other], 'bill');
    }
  });

  it('is not used again by a stack with a deployer after an admin has ended its share', () => {
    for (const kind of KINDS) {
      const share = { kind, name: 'bill_eu_x', stack: 'bill', createdAtMs: 0 };
      const swarm = (stack: string, shares: (typeof share)[]) => {
        const grants = [{ ...GRANT, right: { ...GRANT.right, stack } }];
        return cluster({ id: 'old', access: { ...accessOf(undefined), grants, shares } });
      };
      const old = [...oldWith(kind, 'core').slice(1), swarm('bill', [share])];
      const into = (present: StoreObject) =>
        restoreInto(old, [present, objectOf(kind, 'saved', 'core')], 'bill');
      assert.throws(() => into(swarm('bill', [])), { message: /has ended/, help: /skep share add/ });
      const recovery = { ...recoveryOf({ cluster: undefined }), formerClusterIds: ['old'] };
      assert.throws(() => into(withRecovery({ ...swarm('bill', []), id: 'new' }, recovery)), /has ended/);
      assert.throws(
        () => restoreInto(old, [swarm('bill', []), ...OLD.slice(1), objectOf(kind, 'saved', 'core')], ''),
        /has ended/,
      );
      restoreInto(old, [cluster({ id: 'old' }), ...OLD.slice(1), objectOf(kind, 'saved', 'core')], '');
      into(swarm('bill', [share]));
      into(swarm('shop', []));
    }
  });

  it('is not a prepared network if strangers use it', () => {
    const user = app('zed_db', [], { networks: ['present'], labels: { [STACK_LABEL]: 'zed' } });
    const [old, present] = [oldWith('network', 'bill'), [objectOf('network', 'present', undefined), user]];
    const refusal = { message: /zed_db/, help: /skep share add network bill_eu_x --stack bill/ };
    for (const swarm of [NEW, WITH_DEPLOYER])
      assert.throws(() => restoreInto(old, [...swarm, ...present], 'bill'), refusal);
    const shares = [{ kind: 'network', name: 'bill_eu_x', stack: 'bill', createdAtMs: 0 }] as const;
    const sharing = cluster({ id: 'new', access: { ...accessOf(undefined), shares } });
    restoreInto(old, [sharing, ...NEW.slice(1), ...present], 'bill');
    const restoredBefore = app('zed_db', [], { networks: ['saved'], labels: user.spec.labels });
    restoreInto([...old, restoredBefore], [...WITH_DEPLOYER, ...present], 'bill');
    assert.throws(
      () => restoreInto(old, [...NEW, objectOf('network', 'present', 'bill'), user], 'bill'),
      refusal,
    );
    const wasElsewhere = app('zed_db', [], { labels: user.spec.labels });
    assert.throws(() => restoreInto([...old, wasElsewhere], [...NEW, ...present], 'bill'), refusal);
  });

  it("is a prepared network although the command of a restored service's deploy uses it", () => {
    const job = {
      ...app('bill_web-before', [], { networks: ['present'], labels: { [STACK_LABEL]: 'bill' } }),
      deployment: { phase: 'job', ownerId: 'bill_web' },
    } as StoreObject;
    const present = [...NEW, MANAGER, objectOf('network', 'present', undefined), job];
    for (const stack of ['', 'bill']) plan(oldWith('network', 'bill'), present, { stack, hasSettings: true });
  });

  it('needs no share as the new credentials of backups or of a repository, unless a deployer has that', () => {
    const db = app('bill_db', ['bill_data'], { labels: { [STACK_LABEL]: 'bill' } });
    const old = [
      ...OLD,
      host('m', ['bill_data']),
      bound('bill_data', 'm'),
      db,
      objectOf('secret', 'saved', undefined),
    ];
    const swarm = [swarmWith([{ ...GRANT, right: { role: 'deployer', stack: 'bill' } }]), ...NEW.slice(1)];
    const usedBy = (user: StoreObject, owner?: string) =>
      restoreInto([...old, user], [...swarm, objectOf('secret', 'present', owner, 'rotated')], 'bill');
    const secret = 'bill_eu_x';
    for (const user of [ownBackup('bill_data', { secret }), repository('bill', { secret })]) {
      assert.match(notes(usedBy(user)), /content differs/);
      for (const owner of ['zed', 'bill'])
        assert.throws(() => usedBy(user, owner), { help: `remove it first: skep secret rm ${secret}` });
    }
    assert.throws(() => usedBy(repository('bill', { secret, role: 'deployer' })), { help: /skep share add/ });
  });

  it("does not give a stack the operators' secret in place of a third stack's", () => {
    const present = [...WITH_DEPLOYER, objectOf('secret', 'present', undefined, 'other')];
    assert.throws(() => restoreInto(oldWith('secret', 'core'), present, 'bill'), { help: /skep share add/ });
  });
});

describe('a stack that is restored alone', () => {
  const web = app('bill_web', [], { labels: { [STACK_LABEL]: 'bill' } });

  it('is refused beside a stack whose name differs only in case', () => {
    const beside = (other: StoreObject, stack: string) => () =>
      plan([...OLD, host('m'), web], [...NEW, MANAGER, other], { stack });
    const twin = app('Bill_db', [], { labels: { [STACK_LABEL]: 'Bill' } });
    assert.throws(beside(twin, 'bill'), { help: /skep stack rm Bill/ });
    assert.throws(beside(repository('Bill'), 'bill'), { help: /skep gitops rm Bill/ });
    assert.throws(beside(web, 'Bill'), /the backup has no stack Bill/);
  });

  it('ends its removal, which a neighbour on its network would hold up for ever', () => {
    const own = network('own', { name: 'bill_default', labels: { [STACK_LABEL]: 'bill' } });
    const onIt = (name: string, stack: string) =>
      app(name, [], { networks: ['own'], labels: { [STACK_LABEL]: stack } });
    const [member, neighbour] = [onIt('bill_web', 'bill'), onIt('zed_db', 'zed')];
    const leaving = { removing: true, leavingServices: [member.id], leavingNetworks: ['own'] };
    const stack = { kind: 'stack', id: 'stack', ...META, name: 'bill', ...leaving } as const;
    const [old, present] = [
      [...OLD, host('m'), own, member, neighbour],
      [...OLD, MANAGER, own, neighbour, stack],
    ];
    const { settings } = plan(old, present, { stack: 'bill' });
    assert.deepEqual(
      settings.filter(({ kind }) => kind === 'stack'),
      [{ ...stack, removing: false, leavingServices: [], leavingNetworks: [] }],
    );
    const ending = task('ending', member.id, 'RUNNING');
    assert.throws(
      () => plan(old, [...present, ending], { stack: 'bill' }),
      /being removed: 1 task still to end/,
    );
  });

  it('brings no uploaded certificate that would replace those of other sites', () => {
    const labels = {
      ...web.spec.labels,
      'traefik.enable': 'true',
      'traefik.http.routers.a.rule': 'Host(`bill.example.com`)',
      'traefik.http.services.a.loadbalancer.server.port': '80',
    };
    const certificate = (id: string, name: string, source: 'own' | 'acme') =>
      ({
        kind: 'certificate',
        id,
        ...META,
        names: [name],
        source,
        chainPem: 'c',
        keyPem: 'k',
        notBeforeMs: 0,
        notAfterMs: 1,
      }) as const;
    const old = [
      ...OLD,
      host('m'),
      app('bill_web', [], { labels }),
      certificate('wide', '*.example.com', 'own'),
    ];
    const beside = (name: string) =>
      plan(old, [...NEW, MANAGER, certificate('other', name, 'acme')], { stack: 'bill' });
    assert.deepEqual(restored(beside('zed.example.com'), 'certificate'), []);
    assert.match(notes(beside('zed.example.com')), /would replace that of zed.example.com/);
    for (const name of ['zed.example.org', 'bill.example.com'])
      assert.equal(restored(beside(name), 'certificate').length, 1);
  });

  it('names the shares that it leaves out, unless the swarm has them', () => {
    const sharesOf = (id: string, ...names: readonly string[]) => {
      const shares = names.map((name) => ({ kind: 'port', name, stack: 'bill', createdAtMs: 0 }) as const);
      return cluster({ id, access: { ...accessOf(undefined), shares } });
    };
    const old = [
      sharesOf('old', '25', '53'),
      host('m'),
      app('bill_web', [], { labels: { [STACK_LABEL]: 'bill' } }),
    ];
    const text = notes(plan(old, [sharesOf('new', '53'), MANAGER], { stack: 'bill' }));
    assert.match(text, /skep share add port 25 --stack bill/);
    assert.doesNotMatch(text, /port 53/);
  });
});
