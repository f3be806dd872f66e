import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import {
  applyEdits,
  chooseDevices,
  readDeviceFile,
  withNamedDevices,
} from '../../../../agent/containers/executor/named-devices.ts';
import { isNamedDevice, parseDevice, parseGpus } from '../../../../lib/containers/device.ts';
import { duringSuite } from '../../../harness/during-suite.ts';
import { containerRequest } from '../../../samples/container.ts';
import { skipReason, startTestNode } from './test-node.ts';

const node = (path: string) => ({ containerEdits: { deviceNodes: [{ path }] } });
const gpus = readDeviceFile('gpu.json', {
  cdiVersion: '0.6.0',
  kind: 'vendor.com/gpu',
  devices: ['0', '1', 'all'].map((name) => ({ name, ...node(`/dev/gpu${name}`) })),
  containerEdits: { env: ['VENDOR=1'] },
});
const FOLDERS = ['/etc/cdi'];

/** Returns the device files for the requested names. */
function chosen(...names: string[]): readonly string[] {
  return chooseDevices([gpus], names, FOLDERS).flatMap(({ nodes }) =>
    nodes.map(({ pathInContainer }) => pathInContainer),
  );
}

describe('the --gpus option', () => {
  const rows: readonly (readonly [text: string, names: readonly string[] | undefined])[] = [
    ['all', ['gpu=all']],
    ['2', ['gpus=2']],
    ['count=2', ['gpus=2']],
    ['device=0', ['gpu=0']],
    ['device=0,2', ['gpu=0', 'gpu=2']],
    ['"device=0,GPU-3a2f","capabilities=utility"', ['gpu=0', 'gpu=GPU-3a2f']],
    ['driver=nvidia,count=all', ['gpu=all']],
    ['0', undefined],
    ['', undefined],
    ['some', undefined],
    ['driver=other,count=1', undefined],
    ['device=', undefined],
  ];
  for (const [text, names] of rows)
    it(`accepts ${JSON.stringify(text)}`, () => assert.deepEqual(parseGpus(text), names));

  it('distinguishes a device name from a path', () => {
    assert.equal(parseDevice('vendor.com/gpu=0:1')?.pathOnHost, 'vendor.com/gpu=0:1');
    for (const text of ['/dev/gpu=0', 'vendor.com/gpu', 'Vendor/x=1', '../x=1'])
      assert.ok(!isNamedDevice(text), text);
  });
});

describe('named devices', () => {
  it('are found by vendor, or as any GPU of the node', () => {
    assert.deepEqual(chosen('vendor.com/gpu=1'), ['/dev/gpu1']);
    assert.deepEqual(chosen('gpu=all'), ['/dev/gpuall']);
    assert.deepEqual(chosen('gpus=2'), ['/dev/gpu0', '/dev/gpu1']);
  });

  it('are refused if a file or device is missing, which the error names', () => {
    assert.throws(
      () => chooseDevices([], ['gpu=all'], FOLDERS),
      /has no GPU: no file in \/etc\/cdi describes/,
    );
    assert.throws(() => chosen('other.com/nic=1'), /no file in \/etc\/cdi describes other.com\/nic/);
    assert.throws(() => chosen('gpu=7'), /no device vendor.com\/gpu=7; available devices: 0, 1, all/);
    assert.throws(() => chosen('gpus=3'), /has 2 devices of kind vendor.com\/gpu, but 3 were requested/);
    assert.throws(() => readDeviceFile('x.json', { kind: 'a/b' }), /x\.json describes no devices/);
  });

  it('mount libraries with the names from their hooks, and refuse hooks with unknown programs', () => {
    const edit = (hooks: readonly object[]) => {
      const mounts = [
        { hostPath: '/lib/libgpu.so.5.1', containerPath: '/lib/libgpu.so.5.1', options: ['ro'] },
      ];
      const value = { kind: 'a.b/gpu', devices: [{ name: '0' }], containerEdits: { mounts, hooks } };
      const names = [{ source: '/lib/libgpu.so.5.1', target: '/lib/libgpu.so.1' }];
      return applyEdits(containerRequest({}), [readDeviceFile('f', value).edits], names, []);
    };
    const hook = (...args: string[]) => ({ hookName: 'createContainer', path: '/usr/bin/hook', args });
    const request = edit([
      hook('hook', 'create-symlinks', '--link', 'libgpu.so.1::/lib/libgpu.so'),
      hook('hook', 'update-ldcache', '--folder', '/lib'),
    ]);
    assert.deepEqual(
      request.binds.map(({ source, target }) => `${source} ${target}`),
      ['/lib/libgpu.so.5.1', '/lib/libgpu.so.1', '/lib/libgpu.so'].map(
        (name) => `/lib/libgpu.so.5.1 ${name}`,
      ),
    );
    assert.ok(request.env.includes('LD_LIBRARY_PATH=/lib'));
    assert.throws(() => edit([hook('hook', 'format-disk')]), /unsupported hook \/usr\/bin\/hook/);
  });
});

describe('a container with a named device', { skip: skipReason }, () => {
  const place = duringSuite(startTestNode);

  it('has the device, files, variables and groups of a YAML file', async () => {
    const folder = join(place.folder, 'cdi');
    mkdirSync(folder);
    writeFileSync(join(place.folder, 'driver.conf'), 'fast\n');
    writeFileSync(
      join(folder, 'vendor.yaml'),
      `cdiVersion: 0.7.0
kind: vendor.com/gpu
devices:
  - name: "0"
    containerEdits:
      deviceNodes:
        - { path: /dev/gpu0, hostPath: /dev/null }
containerEdits:
  env: [VENDOR=here]
  additionalGids: [1234]
  mounts:
    - hostPath: ${join(place.folder, 'driver.conf')}
      containerPath: /etc/vendor/driver.conf
      options: [ro, nosuid]
`,
    );
    const devices = [{ pathOnHost: 'gpus=1', pathInContainer: 'gpus=1', permissions: 'rwm' }];
    const command =
      'cat /etc/vendor/driver.conf; echo $VENDOR; id -G; echo x > /dev/gpu0 && stat -c %t:%T /dev/gpu0';
    const request = await withNamedDevices(place.request('gpu', ['sh', '-c', command], { devices }), [
      folder,
    ]);
    await place.executor.start(request);
    await place.ended('gpu');
    assert.equal(place.output('gpu'), 'fast\nhere\n0 1234\n1:3\n');
  });

  it('does not start on a node without the device', async () => {
    const devices = [
      { pathOnHost: 'none.example/x=1', pathInContainer: 'none.example/x=1', permissions: 'rwm' },
    ];
    await assert.rejects(place.executor.start(place.request('none', ['true'], { devices })), {
      code: 'FAILED_PRECONDITION',
      message:
        /^this node has no device none.example\/x=1: no file in \/etc\/cdi or \/var\/run\/cdi describes/,
    });
  });
});
