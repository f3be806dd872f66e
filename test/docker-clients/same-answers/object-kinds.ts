import * as fc from 'fast-check';

import { tarOf } from '../../agent/images/store/tar-writer.ts';
import {
  container,
  filters,
  flag,
  labels,
  maybe,
  network,
  pathRequest,
  query,
  type RequestKind,
  randomFields,
  volume,
} from './draws.ts';

const path = fc.constantFrom(
  '/',
  '/tmp',
  '/data',
  '/data/',
  '/deep/er',
  '/anonymous',
  '/made',
  '/copied',
  '/nosuch',
  '/tmp/copied',
);

/** Requests for files and programs in containers. */
export const INSIDE: Readonly<Record<string, RequestKind>> = {
  'copy in': {
    weight: 4,
    request: fc.tuple(container, path).map(([name, to]) => ({
      method: 'PUT',
      path: `/containers/${name}/archive?path=${to}`,
      body: tarOf([{ name: 'copied', data: 'content\n' }]).toString('latin1'),
    })),
  },
  'copy out': {
    weight: 4,
    request: pathRequest(
      'GET',
      fc
        .tuple(
          container,
          path.filter((one) => one !== '/'),
        )
        .map(([name, from]) => `/containers/${name}/archive?path=${from}`),
      { answer: 'archive' },
    ),
  },
  'path stat': {
    weight: 2,
    request: pathRequest(
      'HEAD',
      fc.tuple(container, path).map(([name, from]) => `/containers/${name}/archive?path=${from}`),
    ),
  },
  'exec create': {
    weight: 5,
    request: fc
      .tuple(
        container,
        fc.constantFrom(
          ['echo', 'hi'],
          ['sh', '-c', 'exit 5'],
          ['sh', '-c', 'echo $A; pwd; id -u'],
          ['nosuch'],
          [],
        ),
        randomFields<Readonly<Record<string, unknown>>>({
          Tty: fc.boolean(),
          Env: fc.constant(['A=2']),
          User: fc.constantFrom('bee', 'nosuch'),
          WorkingDir: fc.constant('/tmp'),
          AttachStderr: fc.boolean(),
        }),
      )
      .map(([name, Cmd, more]) => ({
        method: 'POST',
        path: `/containers/${name}/exec`,
        body: { AttachStdout: true, Cmd, ...more },
      })),
  },
  'exec start': {
    weight: 5,
    request: fc.boolean().map((Tty) => ({
      method: 'POST',
      path: '/exec/{exec}/start',
      body: { Tty },
      answer: 'frames',
    })),
  },
  'exec inspect': { weight: 4, request: fc.constant({ method: 'GET', path: '/exec/{exec}/json' }) },
};

const endpoint = fc.constantFrom<object | undefined>(
  undefined,
  { Aliases: ['front'] },
  { IPAMConfig: { IPv4Address: '10.77.1.20' } },
  { Links: ['k1:back'] },
);

const networkFilters = fc.constantFrom(
  { name: ['n1'] },
  { driver: ['bridge'] },
  { label: ['a'] },
  { type: ['custom'] },
  { type: ['builtin'] },
  { scope: ['local'] },
);

export const NETWORKS: Readonly<Record<string, RequestKind>> = {
  'network create': {
    weight: 5,
    request: fc
      .tuple(
        fc.constantFrom('n1', 'n1', 'n2', 'n.3', ''),
        labels,
        fc.boolean(),
        fc.constantFrom(undefined, 'bridge', 'odd'),
      )
      .map(([Name, Labels, Internal, Driver]) => ({
        method: 'POST',
        path: '/networks/create',
        body: {
          Name,
          Labels,
          Internal,
          Driver,
          CheckDuplicate: true,
          ...(Name === 'n1' ? { IPAM: { Config: [{ Subnet: '10.77.1.0/24' }] } } : {}),
        },
      })),
  },
  'network connect': {
    weight: 5,
    request: fc.tuple(network, container, endpoint).map(([name, Container, EndpointConfig]) => ({
      method: 'POST',
      path: `/networks/${name}/connect`,
      body: { Container, EndpointConfig },
    })),
  },
  'network disconnect': {
    weight: 3,
    request: fc.tuple(network, container, fc.boolean()).map(([name, Container, Force]) => ({
      method: 'POST',
      path: `/networks/${name}/disconnect`,
      body: { Container, Force },
    })),
  },
  'network inspect': {
    weight: 4,
    request: pathRequest(
      'GET',
      network.map((name) => `/networks/${name}`),
    ),
  },
  'network list': {
    weight: 2,
    request: pathRequest(
      'GET',
      maybe(networkFilters).map((by) => `/networks${query({ filters: by && filters(by) })}`),
    ),
  },
  'network remove': {
    weight: 2,
    request: pathRequest(
      'DELETE',
      network.map((name) => `/networks/${name}`),
    ),
  },
  'network prune': {
    weight: 1,
    request: pathRequest(
      'POST',
      maybe(fc.constantFrom({ label: ['a'] }, { 'label!': ['a=b'] })).map(
        (by) => `/networks/prune${query({ filters: by && filters(by) })}`,
      ),
    ),
  },
};

export const VOLUMES: Readonly<Record<string, RequestKind>> = {
  'volume create': {
    weight: 3,
    request: fc
      .tuple(fc.constantFrom('v1', 'v2', 'v 3'), labels, fc.constantFrom(undefined, 'local', 'odd'))
      .map(([Name, Labels, Driver]) => ({
        method: 'POST',
        path: '/volumes/create',
        body: { Name, Labels, Driver },
      })),
  },
  'volume inspect': {
    weight: 2,
    request: pathRequest(
      'GET',
      volume.map((name) => `/volumes/${name}`),
    ),
  },
  'volume list': {
    weight: 2,
    request: pathRequest(
      'GET',
      maybe(
        fc.constantFrom(
          { dangling: ['true'] },
          { dangling: ['0'] },
          { name: ['v1'] },
          { label: ['a'] },
          { driver: ['local'] },
        ),
      ).map((by) => `/volumes${query({ filters: by && filters(by) })}`),
    ),
  },
  'volume remove': {
    weight: 2,
    request: pathRequest(
      'DELETE',
      fc.tuple(volume, maybe(flag)).map(([name, force]) => `/volumes/${name}${query({ force })}`),
    ),
  },
  'volume prune': {
    weight: 1,
    request: pathRequest(
      'POST',
      maybe(fc.constantFrom({ label: ['a'] }, { 'label!': ['a=b'] })).map(
        (by) => `/volumes/prune${query({ filters: by && filters(by) })}`,
      ),
    ),
  },
};
