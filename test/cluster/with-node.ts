import { existsSync } from 'node:fs';

/** The flags that give a container this machine's Node.js as `/node`. */
export const WITH_NODE = [
  `-v ${process.execPath}:/node:ro`,
  ...['/lib', '/lib64', '/usr'].filter(existsSync).map((folder) => `-v ${folder}:${folder}:ro`),
].join(' ');
