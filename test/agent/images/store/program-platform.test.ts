import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import type { ImageConfig, Startup } from '../../../../agent/images/store/image-store.ts';
import { programPlatform } from '../../../../agent/images/store/program-platform.ts';
import { normalArchitecture } from '../../../../lib/images/platform.ts';
import { elfProgram } from './elf-program.ts';

const config: ImageConfig = {
  ...{ entrypoint: [], cmd: ['app'], env: [], workingDir: '/srv', user: '' },
  ...{ exposedPorts: [], labels: {}, volumes: [], stopSignal: '' },
};
const [AMD, ARM] = [elfProgram('amd64'), elfProgram('arm64')];

/** A text in a layer is the target of a link. */
async function platformOf(layers: readonly Record<string, Buffer | string>[], startup?: Startup) {
  const root = mkdtempSync(join(tmpdir(), 'programs-'));
  try {
    const layerFolders = layers.map((files, index) => {
      const folder = join(root, String(index));
      for (const [path, content] of Object.entries(files)) {
        mkdirSync(dirname(join(folder, path)), { recursive: true });
        if (typeof content === 'string') symlinkSync(content, join(folder, path));
        else writeFileSync(join(folder, path), content);
      }
      return folder;
    });
    return await programPlatform({ image: { config }, layerFolders }, startup);
  } finally {
    rmSync(root, { recursive: true });
  }
}

describe('the platform of the program of an image', () => {
  it('is that of the file that the container starts', async () => {
    const layers = [{ 'bin/app': ARM, 'srv/other': ARM }, { 'bin/app': AMD }];
    assert.equal(await platformOf(layers), 'linux/amd64');
    assert.equal(await platformOf(layers, { command: ['./other'] }), 'linux/arm64');
    assert.equal(await platformOf(layers, { args: ['other'], env: ['PATH=/srv'] }), 'linux/arm64');
  });

  it('is that of the interpreter of a script', async () => {
    const base = { bin: 'usr/bin', 'usr/bin/sh': '../../../dash', dash: '/box', box: ARM };
    assert.equal(await platformOf([base, { 'usr/bin/app': Buffer.from('#! /bin/sh -e\n') }]), 'linux/arm64');
  });

  it('is unknown if a wrapper starts a program for another processor', async () => {
    const layers = [{ 'bin/init': AMD, 'bin/app': ARM, 'bin/own': AMD }];
    assert.equal(await platformOf(layers, { command: ['init', '--'], args: ['app'] }), undefined);
    assert.equal(await platformOf(layers, { command: ['init', '--', 'own'] }), 'linux/amd64');
  });

  it('needs a loader for the same processor', async () => {
    const app = { 'bin/app': elfProgram('amd64', '/lib/ld.so') };
    assert.equal(await platformOf([{ 'lib/ld.so': AMD }, app]), 'linux/amd64');
    assert.equal(await platformOf([{ 'lib/ld.so': ARM }, app]), undefined);
    assert.equal(await platformOf([app]), undefined);
    const real = await programPlatform({ image: { config }, layerFolders: ['/'] }, { command: ['sh'] });
    assert.equal(real, `linux/${normalArchitecture(process.arch)}`);
  });

  it('is unknown for loops, damaged files and files of the node', async () => {
    for (const app of ['app', Buffer.from('#!/bin/app'), AMD.subarray(0, 30), process.execPath])
      assert.equal(await platformOf([{ 'bin/app': app }]), undefined);
    assert.equal(await platformOf([{ bin: '/bin' }, { 'bin/app': 'sh' }]), undefined);
  });
});
