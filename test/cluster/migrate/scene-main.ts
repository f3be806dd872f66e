// usage: node dist/test/cluster/migrate/scene-main.js NAME beside|apart [HOSTS]
// Keeps a Docker swarm and a swarm of Skep up for use by hand, until it is interrupted.

import { entranceOf, startScene } from './scene.ts';

const [name, place, count = '3'] = process.argv.slice(2);
if (name === undefined || (place !== 'beside' && place !== 'apart') || !/^[1-9]$/.test(count)) {
  process.stderr.write('usage: scene-main.js NAME beside|apart [HOSTS]\n');
  process.exit(2);
}
const shape = { dockerHosts: Number(count), isBeside: place === 'beside' };
const { cluster, dockerHosts, skepHosts } = await startScene(name, shape);
process.stdout.write(`Docker runs on ${dockerHosts.join(', ')}, and Skep on ${skepHosts.join(', ')}.
Enter one of them, or client: bin/skep playground exec --name ${cluster.name} HOST -- ${entranceOf(cluster)} sh
Remove everything: kill ${process.pid}
`);
setInterval(() => undefined, 60_000);
