import { it } from 'node:test';
import { s3Storage } from '../../agent/volumes/storages.ts';
import { skipWithoutPebble } from '../../harness/pebble.ts';
import { skip } from '../test-cluster.ts';
import { createLogWriter } from './data.ts';
import { runTotalLoss } from './total-loss.ts';

it(
  'a swarm comes back on another host, and only acts once it takes over',
  { skip: skip || skipWithoutPebble },
  (t) =>
    runTotalLoss({
      oldHostCount: 2,
      newHostCount: 1,
      createData: createLogWriter,
      megabytes: 20,
      startStorage: s3Storage,
      isThorough: false,
      log: (line) => t.diagnostic(line),
    }),
);
