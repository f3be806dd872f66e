import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { MissingRoute, Route } from '../../docker-api/endpoint.ts';
import { filtersOf } from '../../docker-api/filters.ts';
import { createRouter } from '../../docker-api/find-route.ts';
import { fieldsOf } from '../../docker-api/json/fields.ts';
import {
  cacheJson,
  jsonBytes,
  jsonText,
  nanoseconds,
  parseJson,
  withField,
} from '../../docker-api/json/json-text.ts';
import { queryOf } from '../../docker-api/query.ts';
import { refusalText } from '../../docker-api/refusal-text.ts';
import { SkepError } from '../../lib/errors.ts';
import { refusal } from '../harness/refusal.ts';

const SEED = 17;

describe("the JSON of Docker's API", () => {
  it('keeps 64-bit integers exactly', () => {
    const text =
      '{"a":9223372036854775807,"b":[-9007199254740993,1],"c":"12345678901234567890","d":0.1234567890123456}';
    assert.equal(jsonText(parseJson(text, 'it')), text);
  });

  it('is unchanged after it was parsed and formatted, for any text', async () => {
    const whole = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n });
    const text = fc.oneof(
      fc.string(),
      fc.constantFrom('int64:5', ':int64:1234567890123456789', '\\u0069nt64:7'),
    );
    const value = fc.array(fc.dictionary(text, fc.oneof(whole, text, fc.boolean())));
    await fc.assert(
      fc.property(value, (given) => {
        const read = parseJson(jsonText(given), 'it');
        assert.equal(jsonText(read), jsonText(given));
      }),
      { seed: SEED, numRuns: 200 },
    );
  });

  it('keeps all digits of durations above 2^53 nanoseconds', () => {
    assert.equal(nanoseconds(1.5), 1_500_000);
    assert.equal(nanoseconds(10_000_000_001), 10_000_000_001_000_000n);
    assert.equal(fieldsOf({ T: 10_000_000_001_000_000n }).durationMs('T'), 10_000_000_001);
  });

  it('is formatted only once for an immutable object', () => {
    let calls = 0;
    const format = (value: unknown) => Buffer.from(jsonBytes(value)).toString();
    const translate = cacheJson(({ id }: { readonly id: string }) => ({ ID: id, N: ++calls }));
    const one = { id: 'a' };
    assert.equal(format([translate(one), translate(one)]), '[{"ID":"a","N":1},{"ID":"a","N":1}]');
    const more = withField(translate(one), 'S', { R: [2n ** 60n] });
    assert.equal(
      format([more, withField({ ID: 'b' }, 'S', 0)]),
      '[{"ID":"a","N":1,"S":{"R":[1152921504606846976]}},{"ID":"b","S":0}]',
    );
  });

  it('is refused with its name if it is invalid', () => {
    assert.throws(
      () => parseJson('{"a": 1', 'the body'),
      refusal('INVALID_ARGUMENT', /^the body is not valid JSON/),
    );
    assert.throws(() => parseJson('{"a": 1234567890123456789,}', 'the body'), refusal('INVALID_ARGUMENT'));
  });
});

describe('fields of a request body', () => {
  it('are found in any letter case, and are empty if they are missing or null', () => {
    const fields = fieldsOf({ hostconfig: { MEMORY: 5, Binds: null }, Tty: true });
    assert.equal(fields.fields('HostConfig').number('Memory'), 5);
    assert.deepEqual(fields.fields('HostConfig').texts('Binds'), []);
    assert.equal(fields.flag('tty'), true);
    assert.equal(fields.text('Image'), '');
  });

  it('are refused with their path if they have another type', () => {
    const host = fieldsOf({ HostConfig: { Memory: 'much', Binds: [1] } }).fields('HostConfig');
    assert.throws(
      () => host.number('Memory'),
      refusal('INVALID_ARGUMENT', /HostConfig\.Memory must be a 64-bit integer, not "much"/),
    );
    assert.throws(
      () => host.texts('Binds'),
      refusal('INVALID_ARGUMENT', /^HostConfig.Binds\[0\] must be a string/),
    );
  });
});

describe('filters', () => {
  it('can be lists or have the form of old clients', () => {
    assert.deepEqual(filtersOf('{"label":["a=b","c"]}', ['label']).values('label'), ['a=b', 'c']);
    assert.deepEqual(filtersOf('{"label":{"a=b":true,"c":false}}', ['label']).values('label'), ['a=b']);
    assert.equal(filtersOf('{"dangling":["1"]}', ['dangling']).flag('dangling'), true);
  });

  it('are refused if they are unknown', () => {
    assert.throws(
      () => filtersOf('{"lable":["a"]}', ['label']),
      refusal('INVALID_ARGUMENT', /^invalid filter 'lable'/),
    );
    assert.throws(() => filtersOf('["label"]', ['label']), refusal('INVALID_ARGUMENT'));
    assert.throws(() => filtersOf('{"label":3}', ['label']), refusal('INVALID_ARGUMENT'));
  });
});

describe('the router', () => {
  const answer = async () => ({ kind: 'empty', status: 200 }) as const;
  const routes: readonly Route[] = [
    { method: 'GET', path: '/containers/{id}/json', answer },
    { method: 'GET', path: '/images/{name...}/json', answer },
  ];
  const missing: readonly MissingRoute[] = [{ method: 'POST', path: '/build', instead: 'use skep build' }];
  const find = createRouter(routes, missing);

  it('accepts paths with and without a version, and image names with slashes', () => {
    assert.deepEqual(find('GET', '/containers/web/json').parameters, { id: 'web' });
    const found = find('GET', '/v1.24/images/example.org%2Fa/b:1/json');
    assert.deepEqual([found.version, found.parameters], [24, { name: 'example.org/a/b:1' }]);
  });

  it('explains why there is no endpoint', () => {
    const reasons = (
      ['GET /nosuch', 'GET /v1.99/containers/a/json', 'GET /v1.9/containers/a/json'] as const
    ).map((line) => {
      const [method = '', path = ''] = line.split(' ');
      try {
        return find(method, path).version;
      } catch (thrown) {
        return (thrown as Error).message;
      }
    });
    assert.deepEqual(reasons, [
      'page not found',
      'client version 1.99 is too new. Maximum supported API version is 1.47',
      'client version 1.9 is too old. Minimum supported API version is 1.24, please upgrade your client to a newer version',
    ]);
    assert.throws(
      () => find('POST', '/v1.40/build'),
      refusal('UNIMPLEMENTED', /POST \/build: use skep build$/),
    );
    assert.throws(() => find('GET', '/containers/%E0/json'), refusal('INVALID_ARGUMENT'));
  });
});

it('a query flag is true unless it has one of a few false values', () => {
  const query = queryOf('all=1&size=false&t=-1&limit=x');
  assert.deepEqual(
    [query.flag('all'), query.flag('size'), query.flag('none'), query.number('t')],
    [true, false, false, -1],
  );
  assert.throws(
    () => query.number('limit'),
    refusal('INVALID_ARGUMENT', /limit must be an integer, not "x"/),
  );
});

it('error messages have the text that clients expect, and mention commands of Docker', () => {
  const thrown = new SkepError('NOT_FOUND', 'no such container: web', {
    help: 'skep ps -a lists the containers of this node',
  });
  assert.equal(
    refusalText(thrown),
    'No such container: web (docker ps -a lists the containers of this node)',
  );
});
