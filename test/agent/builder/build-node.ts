import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { ChannelCredentials } from '@grpc/grpc-js';
import type { BuildHeader, BuildInput, BuildMessage } from '../../../proto/messages.ts';
import { connect } from '../../../proto/rpc.ts';
import { imageMethods } from '../../../proto/services.ts';
import { type LocalNode, startLocalNode } from '../../daemon/local-node.ts';

/** The result of a build. */
export interface Built {
  readonly imageId: string;
  readonly messages: readonly BuildMessage[];
  /** The output of all steps. */
  readonly output: string;
  /** `<state> <name>` of each finished step, in order. */
  readonly steps: readonly string[];
}

/** The content of a file, or its text and mode. */
export type ContextFile = string | Buffer | { readonly text: string; readonly mode: number };

export interface BuildNode {
  readonly node: LocalNode;
  /** `files` may be a complete archive. */
  build(
    dockerfile: string,
    files?: Readonly<Record<string, ContextFile>> | Buffer,
    changes?: Partial<BuildHeader>,
    signal?: AbortSignal,
    onMessage?: (message: BuildMessage) => void,
  ): Promise<Built>;
  images(): ReturnType<typeof connect<typeof imageMethods>>['call'];
  /** Runs a command in an image without a network, and returns its output. */
  run(image: string, command: string): Promise<string>;
  /** Returns the folders of the layers of an image, lowest first. */
  layers(image: string): Promise<readonly string[]>;
  /** Returns the sorted paths in each layer above `box`, without its root. */
  changes(image: string): Promise<readonly (readonly string[])[]>;
  close(): Promise<void>;
}

const HEADER: BuildHeader = {
  references: [],
  dockerfile: '',
  dockerfileName: 'Dockerfile',
  buildArgs: {},
  target: '',
  noCache: false,
  pull: false,
  labels: {},
  secrets: [],
  logins: [],
  network: 'none',
  addHosts: [],
  contextKey: '',
  allow: [],
};

/** Returns a tar with fixed order, owners and times, so that the same files always give the same bytes. */
export function tarOf(files: Readonly<Record<string, ContextFile>>, folder: string): Buffer {
  const root = mkdtempSync(join(folder, 'context-'));
  for (const [path, file] of Object.entries(files)) {
    const isContent = typeof file === 'string' || Buffer.isBuffer(file);
    const text = isContent ? file : file.text;
    const mode = isContent ? 0o644 : file.mode;
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
    chmodSync(join(root, path), mode);
  }
  const words = ['--sort=name', '--mtime=@1000000000', '--owner=0', '--group=0', '--numeric-owner'];
  const tar = execFileSync('tar', [...words, '-C', root, '-cf', '-', '.'], { maxBuffer: 1 << 26 });
  rmSync(root, { recursive: true });
  return tar;
}

function summary(messages: readonly BuildMessage[]): Built {
  const output = Buffer.concat(
    messages.flatMap((message) => (message.output === undefined ? [] : [message.output.data])),
  );
  const result = messages.flatMap((message) =>
    message.result === undefined ? [] : [message.result.imageId],
  );
  const steps = messages.flatMap(({ step }) =>
    step === undefined || step.state === 'started' ? [] : [`${step.state} ${step.name}`],
  );
  return { imageId: result[0] ?? '', messages, output: output.toString(), steps };
}

/** Saves a successful build for test/docker-clients/current/same-images.test.ts, if that has started this test. */
function recordBuild({ secrets, ...header }: BuildHeader, context: Buffer): void {
  const file = process.env.SKEP_RECORD_BUILDS;
  if (file === undefined) return;
  const texts = secrets.map(({ id, value }) => [id, Buffer.from(value).toString()]);
  appendFileSync(
    file,
    `${JSON.stringify({ ...header, secrets: texts, context: context.toString('base64') })}\n`,
  );
}

/** Starts a real node that can build, with the image `box`. */
export async function startBuildNode(): Promise<BuildNode> {
  const node = await startLocalNode();
  const address = `unix:${join(node.folder, 'run/skep.sock')}`;
  let connection = connect(imageMethods, address, ChannelCredentials.createInsecure());
  const restart = node.restart;
  const build: BuildNode['build'] = async (
    dockerfile,
    files = {},
    changes = {},
    signal = undefined,
    onMessage,
  ) => {
    const data = Buffer.isBuffer(files) ? files : tarOf(files, node.folder);
    const header = { ...HEADER, dockerfile, ...changes };
    let sendContext = (): void => undefined;
    const wanted = new Promise<void>((resolve) => {
      sendContext = resolve;
    });
    async function* inputs(): AsyncGenerator<BuildInput> {
      yield { header, data: new Uint8Array(0), end: false };
      if (header.contextKey !== '') await wanted;
      yield { data, end: true };
    }
    const messages: BuildMessage[] = [];
    for await (const message of connection.call.build(inputs(), signal === undefined ? {} : { signal })) {
      messages.push(message);
      if (message.contextWanted === true) sendContext();
      onMessage?.(message);
    }
    recordBuild(header, data);
    return summary(messages);
  };
  const layers: BuildNode['layers'] = async (image) => {
    const { layers: digests } = await node.local().inspectImage({ reference: image });
    return digests.map((digest) =>
      join(node.dataRoot, 'image/layers/sha256', digest.slice('sha256:'.length), 'tree'),
    );
  };
  return {
    node: {
      ...node,
      async restart() {
        connection.close();
        await restart();
        connection = connect(imageMethods, address, ChannelCredentials.createInsecure());
      },
    },
    build,
    images: () => connection.call,
    async run(image, command) {
      const built = await build(`FROM ${image}\nUSER root\nRUN ${command}\n`, {}, { noCache: true });
      return built.output;
    },
    layers,
    async changes(image) {
      const [, ...own] = await layers(image);
      return own.map((folder) =>
        pathsBelow(folder)
          .map((path) => path.slice(folder.length + 1))
          .sort(),
      );
    },
    async close() {
      connection.close();
      await node.close();
    },
  };
}

/** Returns the paths of all files and folders below a folder. */
export function pathsBelow(folder: string): readonly string[] {
  // The option `recursive` would follow links.
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    return entry.isDirectory() ? [path, ...pathsBelow(path)] : [path];
  });
}
