import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import type { AcmeSpec, SiteCertificate } from '../../../../lib/domain/objects.ts';
import { failedPrecondition, SkepError } from '../../../../lib/errors.ts';
import { AUTHORITIES } from '../../../../lib/ingress/site-certificates.ts';
import { DAY_MS } from '../../../../lib/text/units.ts';
import { createRootAuthority } from '../../../../manager/ca/root-authority.ts';
import { startCertificateLoop } from '../../../../manager/operations/certificates/certificate-steps.ts';
import { renewCertificateRule } from '../../../../manager/rules/web/certificate-rules.ts';
import { createStore, type ReplicatedStore } from '../../../../manager/store/memory-store.ts';
import { systemRandom } from '../../../../platform/system-clock.ts';
import { LOG_FORMAT } from '../../../../proto/log-format.ts';
import { randomNumbers } from '../../../cluster/random-numbers.ts';
import { clusterObject, descriptionOf, nodeObject, put } from '../../dispatcher/cluster-fixture.ts';
import { Authority, problem } from './authority.ts';
import { virtualTime } from './virtual-time.ts';

const START_MS = Date.UTC(2027, 0, 1);
/** A leader that cannot write for longer no longer leads. */
const STORE_OUTAGE_MS = 7_000;
export const [LIVE = '', STAGING = '', OTHER = ''] = AUTHORITIES.values();
export const SHOP = 'shop.example.com';

/** What happens to a step: a request, a write to the store, or a call of the DNS provider. */
export interface Fault {
  /** `error`: as `outage`, but an authority answers with status 500. `leader`: no manager leads for some time. */
  readonly kind: 'outage' | 'error' | 'leader';
  /** True: the step takes effect, and only its result is lost. */
  readonly isAfter: boolean;
  /** 0 = only this step fails. */
  readonly durationMs: number;
}

export interface WorldOptions {
  readonly seed?: number;
  readonly names?: readonly string[];
  readonly lifeMs?: number;
  readonly acme?: Partial<AcmeSpec>;
  readonly allowsRechecks?: boolean;
  /** The log format of the manager. */
  readonly format?: number;
}

/** The leader's real certificate loop and store, with authorities, domains and DNS records, in virtual time. */
export class World {
  readonly time = virtualTime(START_MS);
  readonly nowMs = this.time.clock.nowMs;
  readonly fraction: () => number;
  readonly store: ReplicatedStore;
  readonly live: Authority;
  readonly staging: Authority;
  readonly other: Authority;
  readonly records = new Set<string>();
  /** Until when the domains do not answer the checks of authorities. */
  unreachableUntilMs = 0;
  /** True: a CAA record allows only the account at the real server. */
  isBoundToAccount = false;
  /** Decides about each step, which has a name such as `finalize`, `write` or `dns set`. */
  faultAt: (step: string) => Fault | undefined = () => undefined;
  faults = 0;
  renewals = 0;
  readonly #broken: string[] = [];
  readonly #down = new Map<string, Pick<Fault, 'kind'> & { readonly untilMs: number }>();
  readonly #served = new Map<string, SiteCertificate>();
  #stop: () => void = () => undefined;

  private constructor({ seed = 1, lifeMs = 90 * DAY_MS, allowsRechecks = false }: WorldOptions) {
    const { clock } = this.time;
    this.fraction = randomNumbers(seed);
    let index = 0;
    const propose = async (entry: Uint8Array) => {
      await undefined;
      this.store.apply(entry, ++index);
      return index;
    };
    const proposer = { isLeader: () => true, version: () => index, propose };
    this.store = createStore({ nowMs: this.nowMs, log: () => undefined, defer: queueMicrotask, proposer });
    this.store.watch(() => this.#observe());
    const authority = (server: string) =>
      new Authority({
        server,
        clock,
        lifeMs,
        allowsRechecks,
        hasLimits: server !== STAGING,
        validate: this.#validate.bind(this, server),
      });
    this.live = authority(LIVE);
    this.staging = authority(STAGING);
    this.other = authority(OTHER);
  }

  static async start(options: WorldOptions = {}): Promise<World> {
    const { names = [SHOP], acme, format = LOG_FORMAT } = options;
    const world = new World(options);
    const root = await createRootAuthority({ nowMs: START_MS, random: systemRandom });
    const description = { ...descriptionOf('m'), webServer: 'HAProxy 2.6', logFormat: format };
    const node = nodeObject('m', {
      spec: { role: 'manager', availability: 'active', labels: {} },
      description,
    });
    await put(world.store, node);
    await put(
      world.store,
      node,
      clusterObject(root, undefined, { acme: { server: LIVE, email: '', ...acme } }),
    );
    for (const id of names) {
      await put(world.store, {
        ...{
          kind: 'certificate',
          id,
          version: 0,
          createdAtMs: 0,
          updatedAtMs: 0,
          names: [id],
          source: 'acme',
        },
        ...{ chainPem: '', keyPem: '', notBeforeMs: 0, notAfterMs: 0 },
      });
    }
    world.#lead();
    return world;
  }

  get shop(): SiteCertificate {
    return this.store.view().certificates.get(SHOP) ?? assert.fail('there is no certificate');
  }

  /** Lets time pass. Fails if a trusted certificate expires, or a site gets one from the staging server. */
  async run(durationMs: number, isDone: () => boolean = () => false): Promise<void> {
    await this.time.run(durationMs, () => this.#broken.length > 0 || isDone());
    this.#observe();
    assert.equal(this.#broken[0], undefined, this.#broken[0]);
  }

  /** Runs until an authority's next certificate is in use, and fails if that takes longer than `withinMs`. */
  async renewed(withinMs = 100 * DAY_MS): Promise<void> {
    const { renewals } = this;
    await this.run(withinMs, () => this.renewals > renewals);
    assert.ok(
      this.renewals > renewals,
      `no certificate within ${withinMs / 60_000} minutes: ${this.shop.problem?.message}`,
    );
  }

  /** Does what `skep certificate renew` does. */
  async renew(): Promise<void> {
    const context = { nowMs: this.nowMs(), newId: () => '' };
    await this.store.update((view) => renewCertificateRule(view, context, SHOP).changes);
  }

  #observe(): void {
    for (const certificate of this.store.view().certificates.values()) {
      const { id, server, chainPem, problem: last } = certificate;
      const before = this.#served.get(id);
      if (before !== undefined && before.notAfterMs <= this.nowMs()) {
        this.#broken.push(`${id} expired after ${last?.attempts} failed orders: ${last?.message}`);
      }
      if (server === STAGING) this.#broken.push(`${id} has a certificate of the staging server`);
      if (server === undefined || before?.chainPem === chainPem) continue;
      this.#served.set(id, certificate);
      this.renewals++;
    }
  }

  #validate(server: string, name: string, type: string, token: string, answer: string): string | undefined {
    if (server === STAGING && this.isBoundToAccount) return 'the CAA record prevents issuance';
    if (this.nowMs() < this.unreachableUntilMs) return 'the DNS query timed out';
    if (type === 'dns-01') {
      const value = createHash('sha256').update(answer).digest('base64url');
      return this.records.has(`_acme-challenge.${name} ${value}`) ? undefined : 'no TXT record found';
    }
    const { challenges = [] } = this.store.view().certificates.get(name)?.order ?? {};
    return challenges.some((each) => each.token === token && each.answer === answer)
      ? undefined
      : 'status 404';
  }

  #lead(): void {
    const { store, time, fraction } = this;
    let isLeader = true;
    /** Runs a step that goes to `target`, unless a fault prevents it. `fail` produces the result of a failure. */
    const step = async <Result>(
      target: string,
      name: string,
      effect: () => Result | Promise<Result>,
      fail: (kind: Fault['kind']) => Result,
    ) => {
      if (!isLeader) throw new SkepError('UNAVAILABLE', 'this manager does not lead');
      const down = this.#down.get(target);
      if (down !== undefined && this.nowMs() < down.untilMs) return fail(down.kind);
      const fault = this.faultAt(name);
      if (fault === undefined) return effect();
      const { kind, isAfter, durationMs } = fault;
      this.faults++;
      if (isAfter) await effect();
      if (kind !== 'leader')
        this.#down.set(target, {
          kind,
          untilMs: this.nowMs() + Math.min(durationMs, target === 'store' ? STORE_OUTAGE_MS : durationMs),
        });
      else if (isLeader) {
        this.#stop();
        time.clock.schedule(durationMs, () => this.#lead());
      }
      return fail(kind);
    };
    const unavailable = (target: string): never => {
      throw new SkepError('UNAVAILABLE', `${target} does not answer`);
    };
    const authorities = new Map(
      [LIVE, STAGING, OTHER].map((url, place) => [
        new URL(url).host,
        [this.live, this.staging, this.other][place],
      ]),
    );
    const close = startCertificateLoop({
      ...{
        clock: time.clock,
        random: { ...systemRandom, fraction },
        log: () => undefined,
        isAnswered: () => true,
      },
      store: {
        ...store,
        update: (change) =>
          step(
            'store',
            'write',
            () => store.update(change),
            () => unavailable('the store'),
          ),
      },
      ask(request) {
        const { host, pathname } = new URL(request.url);
        const authority = authorities.get(host) ?? assert.fail(`a request to ${host}`);
        const fail = (kind: Fault['kind']) =>
          kind === 'error' ? problem(500, 'serverInternal') : unavailable(host);
        return step(host, pathname.split('/')[1] ?? '', () => authority.handle(request), fail);
      },
      changeRecord: (_, { operation, record, value }) =>
        step(
          'dns',
          `dns ${operation}`,
          () => void this.records[operation === 'set' ? 'add' : 'delete'](`${record} ${value}`),
          () => {
            throw failedPrecondition('the DNS provider failed');
          },
        ),
    });
    this.#stop = () => {
      isLeader = false;
      close();
    };
  }
}
