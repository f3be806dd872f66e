import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { reportProgress } from '../../../agent/handlers/pull-handlers.ts';
import type { ImageProgress } from '../../../lib/domain/image.ts';
import { createQuickClock } from '../../registry/quick-client.ts';

const of = (layer: string, currentBytes: number, message = ''): ImageProgress => ({
  layer,
  phase: 'downloading',
  currentBytes,
  totalBytes: 100,
  message,
});

async function collect<Item>(items: AsyncIterable<Item>): Promise<readonly Item[]> {
  const collected: Item[] = [];
  for await (const item of items) collected.push(item);
  return collected;
}

describe('the progress of a transfer', () => {
  const clock = createQuickClock();
  const { signal } = new AbortController();

  it('contains the last state of each layer and all messages, followed by the results', async () => {
    const messages = await collect(
      reportProgress<string>(
        async ({ onProgress }) => {
          for (let bytes = 0; bytes <= 100; bytes++) onProgress(of('a', bytes));
          onProgress(of('a', 0, 'trying again'));
          onProgress(of('b', 7));
          return ['one', 'two'];
        },
        { clock, signal },
      ),
    );
    assert.deepEqual(messages, [
      { progress: [of('a', 0, 'trying again'), of('a', 100), of('b', 7)] },
      { progress: [], result: 'one' },
      { progress: [], result: 'two' },
    ]);
  });

  it('ends with the error of the transfer after the previous progress', async () => {
    const messages: unknown[] = [];
    const reading = async () => {
      const work = async ({ onProgress }: { onProgress: (progress: ImageProgress) => void }) => {
        onProgress(of('a', 1));
        throw new Error('broken');
      };
      for await (const message of reportProgress(work, { clock, signal })) messages.push(message);
    };
    await assert.rejects(reading(), /broken/);
    assert.deepEqual(messages, [{ progress: [of('a', 1)] }]);
  });

  it('cancels the transfer when its reader stops', async () => {
    let wasAborted = false;
    const messages = reportProgress<string>(
      async (options) => {
        options.onProgress(of('a', 1));
        await new Promise<void>((resolve) => options.signal.addEventListener('abort', () => resolve()));
        wasAborted = true;
        return [];
      },
      { clock, signal },
    );
    await messages.next();
    await messages.return(undefined);
    assert.ok(wasAborted);
  });
});
