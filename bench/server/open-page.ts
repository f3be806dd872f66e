// Runs on a test host: follows a link of `skep dashboard`, and keeps the page's connection open until its input ends.
import { WebSocket } from 'ws';
import { LIVE_PATH } from '../../dashboard/protocol.ts';

const link = new URL(process.argv[2] ?? '');
const { headers } = await fetch(link, { redirect: 'manual' });
const cookie = headers.get('set-cookie')?.split(';')[0] ?? '';
const socket = new WebSocket(`ws://${link.host}${LIVE_PATH}`, { headers: { cookie, origin: link.origin } });
socket.once('message', () => console.log('open'));
socket.on('close', () => process.exit());
process.stdin.resume().on('end', () => socket.terminate());
