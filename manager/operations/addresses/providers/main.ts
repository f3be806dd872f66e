import { json } from 'node:stream/consumers';
import { describeError, invalidArgument } from '../../../../lib/errors.ts';
import type { ProviderRequest } from '../run-provider.ts';
import { ApiError, type ProviderState } from './api.ts';
import { runCloudflare } from './cloudflare.ts';
import { openDigitalOcean } from './digitalocean.ts';
import { runFloatingIp } from './floating-ip.ts';
import { openHetzner } from './hetzner.ts';

/** The program behind the shipped providers. It has the same input and output as a user's executable. */
function run(request: ProviderRequest): Promise<ProviderState> {
  switch (request.provider) {
    case 'cloudflare':
      return runCloudflare(request);
    case 'digitalocean':
      return runFloatingIp(request, openDigitalOcean(request));
    case 'hetzner':
      return runFloatingIp(request, openHetzner(request));
    default:
      throw invalidArgument(`unknown provider ${request.provider}`);
  }
}

try {
  const state = await run((await json(process.stdin)) as ProviderRequest);
  process.stdout.write(`${JSON.stringify(state)}\n`);
} catch (error) {
  if (error instanceof ApiError)
    process.stdout.write(`${JSON.stringify({ retryAfterMs: error.retryAfterMs })}\n`);
  process.stderr.write(`${describeError(error).replaceAll('\n', ' ')}\n`);
  process.exitCode = 1;
}
