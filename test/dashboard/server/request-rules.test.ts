import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  findRoute,
  type PageAddress,
  type RequestHead,
  readCookie,
} from '../../../dashboard/server/core/request-rules.ts';
import { toSkepError } from '../../../lib/errors.ts';

const LOOPBACK: PageAddress = { scheme: 'http', isKnownName: () => false };
const TEAM: PageAddress = { scheme: 'https', isKnownName: (name) => name === 'swarm.example' };

function head(change: Partial<RequestHead>): RequestHead {
  return { method: 'GET', url: '/', host: '127.0.0.1:8947', origin: undefined, isUpgrade: false, ...change };
}

/** Returns the route, or the error code. */
function outcome(change: Partial<RequestHead>, pageAddress: PageAddress): unknown {
  try {
    return findRoute(head(change), pageAddress);
  } catch (thrown) {
    return toSkepError(thrown).code;
  }
}

const OWN = 'http://127.0.0.1:8947';
const upgrade = { url: '/live', isUpgrade: true };
const post = { method: 'POST', url: '/logout' };

const cases: readonly [string, Partial<RequestHead>, unknown, PageAddress?][] = [
  ['the page', {}, { kind: 'file', name: 'index.html' }],
  ['a file with a query', { url: '/page.js?v=1' }, { kind: 'file', name: 'page.js' }],
  ['a link', { url: '/link/abc' }, { kind: 'link', token: 'abc' }],
  ['a HEAD request for a link', { method: 'HEAD', url: '/link/abc' }, 'UNIMPLEMENTED'],
  ['the socket from its own page', { ...upgrade, origin: OWN }, { kind: 'live' }],
  ['the socket from another site', { ...upgrade, origin: 'https://other.example' }, 'PERMISSION_DENIED'],
  ['the socket from another port', { ...upgrade, origin: 'http://127.0.0.1:3000' }, 'PERMISSION_DENIED'],
  ['the socket from a page without origin', { ...upgrade, origin: 'null' }, 'PERMISSION_DENIED'],
  ['the socket without an origin', upgrade, 'PERMISSION_DENIED'],
  ['another socket', { ...upgrade, url: '/', origin: OWN }, 'NOT_FOUND'],
  ['a logout', { ...post, origin: OWN }, { kind: 'logout' }],
  ['a logout from another site', { ...post, origin: 'http://other.example' }, 'PERMISSION_DENIED'],
  ['an unknown form', { ...post, url: '/constructor', origin: OWN }, 'NOT_FOUND'],
  ['a webhook of a git server', { ...post, url: '/hooks/abc?x=1' }, { kind: 'hook', repositoryId: 'abc' }],
  ['a GET request for a webhook', { url: '/hooks/abc' }, { kind: 'file', name: 'hooks/abc' }],
  ['another method', { method: 'DELETE', origin: OWN }, 'UNIMPLEMENTED'],
  ['a tunnel to another port', { host: 'localhost:9000' }, { kind: 'file', name: 'index.html' }],
  ['an IPv6 address', { host: '[::1]:8947' }, { kind: 'file', name: 'index.html' }],
  ['an unknown host name', { host: 'other.example:8947' }, 'PERMISSION_DENIED'],
  ['a host name that starts like an address', { host: '127.0.0.1.other.example' }, 'PERMISSION_DENIED'],
  ['a request without a host name', { host: undefined }, 'PERMISSION_DENIED'],
  ['the name of the cluster', { host: 'Swarm.Example' }, { kind: 'file', name: 'index.html' }, TEAM],
  ['an unknown name with TLS', { host: 'other.example' }, 'PERMISSION_DENIED', TEAM],
  ['a login without TLS', { ...post, url: '/login', origin: OWN }, 'PERMISSION_DENIED', TEAM],
  [
    'a login',
    { ...post, url: '/login', host: 'swarm.example', origin: 'https://swarm.example' },
    { kind: 'login' },
    TEAM,
  ],
];

describe('a request to the dashboard', () => {
  for (const [what, change, expected, pageAddress = LOOPBACK] of cases) {
    it(`returns ${JSON.stringify(expected)} for ${what}`, () => {
      assert.deepEqual(outcome(change, pageAddress), expected);
    });
  }

  it('finds its cookie among others', () => {
    assert.equal(readCookie('a=1; skep-x=abc=; b=2', 'skep-x'), 'abc=');
    assert.equal(readCookie('not-skep-x=1', 'skep-x'), undefined);
    assert.equal(readCookie(undefined, 'skep-x'), undefined);
  });
});
