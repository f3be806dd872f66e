// usage: browser-program.js PERSON URL [HOST]
// Follows redirects and submits the provider's forms, then prints the status and text of the last page. The return from
// the provider goes to HOST. Trusts roots.pem of the current folder, and writes the session cookie to PERSON.cookie.
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { text } from 'node:stream/consumers';

const MAX_STEPS = 20;
const [person = '', start = '', returnHost] = process.argv.slice(2);
const cookies = new Map<string, string>();

async function load(url: URL, form: URLSearchParams | undefined) {
  const isReturn = url.pathname === '/sign-on/callback' && returnHost !== undefined;
  const sent = request(isReturn ? url.href.replace(url.hostname, returnHost) : url, {
    method: form === undefined ? 'GET' : 'POST',
    ca: readFileSync('roots.pem'),
    agent: false,
    headers: {
      'X-Person': person,
      'Content-Type': 'application/x-www-form-urlencoded',
      Cookie: [...cookies.values()].join('; '),
    },
  });
  const [response] = (await once(sent.end(form?.toString()), 'response')) as [IncomingMessage];
  for (const line of response.headers['set-cookie'] ?? [])
    cookies.set(line.split('=')[0] ?? '', line.split(';')[0] ?? '');
  return { status: response.statusCode, location: response.headers.location, page: await text(response) };
}

let url = new URL(start);
let form: URLSearchParams | undefined;
for (let step = 0; step < MAX_STEPS; step++) {
  const { status, location, page } = await load(url, form);
  const action = page.includes('name="xsrf"') ? /action="([^"]+)"/.exec(page)?.[1] : undefined;
  const next = location ?? action;
  if (next === undefined) {
    writeFileSync(`${person}.cookie`, cookies.get('__Host-skep') ?? '');
    console.log(status, page.replace(/<style>.*<\/style>/s, '').replaceAll(/(<[^>]*>|\s)+/g, ' '));
    break;
  }
  const fields = [...page.matchAll(/type="hidden" name="(\w+)" value="([^"]*)"/g)];
  form =
    location === undefined
      ? new URLSearchParams(fields.map(([, name = '', value = '']) => [name, value] as [string, string]))
      : undefined;
  url = new URL(next, url);
}
