import { after, before } from 'node:test';

export interface Closable {
  close(): unknown;
}

/**
 * Starts a resource before the tests of this suite, and closes it after them. `prepare` runs after its start. Call this
 * in the body of `describe`, and use the result in tests and hooks.
 */
export function duringSuite<Resource extends Closable>(
  start: () => Promise<Resource>,
  prepare: (resource: Resource) => unknown = () => undefined,
): Resource {
  let started: Resource | undefined;
  before(async () => {
    const resource = await start();
    try {
      await prepare(resource);
    } catch (error) {
      // If `before` fails, `after` is skipped, so that the resource has to be closed here.
      await resource.close();
      throw error;
    }
    started = resource;
  });
  after(() => started?.close());
  return new Proxy({} as Resource, {
    get: (_target, name) => {
      if (started === undefined) throw new Error('the resource is only available in tests and hooks');
      return Reflect.get(started, name);
    },
  });
}
