// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of Dockerfiles look like those of templates.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { PlannedStage } from '../../../../agent/images/dockerfile/plan-stage.ts';
import { actionOf, lastOf, PATH, plan, planFile } from './stage-plans.ts';

describe('the configuration of a planned image', () => {
  it('has no CMD of the base after ENTRYPOINT, unless the stage sets CMD', () => {
    const config = { cmd: ['old'], entrypoint: ['older'] };
    assert.deepEqual(plan('ENTRYPOINT ["x"]', { config }).config.cmd, []);
    assert.deepEqual(plan('CMD ["new"]\nENTRYPOINT ["x"]', { config }).config.cmd, ['new']);
    assert.deepEqual(plan('ENTRYPOINT ["x"]\nCMD ["new"]', { config }).config.cmd, ['new']);
    assert.deepEqual(plan('LABEL a=1', { config }).config.cmd, ['old']);
  });

  it('resolves folders relative to the working directory', () => {
    assert.equal(plan('WORKDIR a\nWORKDIR ../b/./c').config.workingDir, '/b/c');
    assert.deepEqual(actionOf('folder', 'USER me\nWORKDIR a'), { kind: 'folder', path: '/a', user: 'me' });
  });

  it('uses the shell of the stage or the base image for shell commands', () => {
    assert.deepEqual(plan('SHELL ["/bin/bash", "-c"]\nCMD a b').config.cmd, ['/bin/bash', '-c', 'a b']);
    assert.deepEqual(actionOf('run', 'RUN a', { config: { shell: ['/sh'] } }).argv, ['/sh', 'a']);
  });

  it('accepts ports with three protocols, and ranges', () => {
    assert.deepEqual(plan('EXPOSE 80 53/udp 1-2/SCTP 80').config.exposedPorts, [
      '80/tcp',
      '53/udp',
      '1/sctp',
      '2/sctp',
    ]);
  });

  const ports: readonly (readonly [text: string, exposed: string, isWarned?: boolean])[] = [
    ['80/TCP 53/Udp 81/', '80/tcp 53/udp 81/tcp'],
    ['8080:80', '80/tcp', true],
    ['127.0.0.1:8080:80/udp', '80/udp', true],
    ['0.0.0.0::80', '80/tcp', true],
    ['[::1]:8080:80', '80/tcp', true],
    ['8080-8081:80-81', '80/tcp 81/tcp', true],
    ['8080-8090:80', '80/tcp', true],
    ['$NONE', ''],
  ];
  for (const [text, exposed, isWarned = false] of ports) {
    it(`has the container ports of EXPOSE ${text}`, () => {
      const { config, warnings } = plan(`EXPOSE ${text}`);
      assert.equal(config.exposedPorts.join(' '), exposed);
      assert.equal(warnings.length, isWarned ? 1 : 0);
      if (isWarned) assert.match(warnings[0] ?? '', /^Dockerfile:2:1: EXPOSE ".*": ignored the host port/);
    });
  }

  it('accepts long port ranges', () => {
    assert.equal(plan('EXPOSE 16384-32768/udp 5060').config.exposedPorts.length, 16_386);
  });

  it('contains the health check', () => {
    const { config } = plan('HEALTHCHECK --interval=1m --timeout=2s --retries=5 CMD ["a", "b"]');
    assert.deepEqual(
      [config.health?.test, config.health?.intervalMs, config.health?.timeoutMs, config.health?.retries],
      [['CMD', 'a', 'b'], 60_000, 2_000, 5],
    );
    assert.deepEqual(plan('HEALTHCHECK NONE').config.health?.test, ['NONE']);
  });

  it('has the author of MAINTAINER, without expansion or quotes', () => {
    assert.equal(plan('MAINTAINER me').author, 'me');
    assert.equal(plan("MAINTAINER Pat O'Nym $A").author, "Pat O'Nym $A");
  });

  it('resolves relative volumes from the root, and an empty user as root, with warnings', () => {
    const { config, warnings } = plan('WORKDIR /w\nVOLUME data ./logs /c\nUSER me\nUSER $NONE');
    assert.deepEqual([config.volumes, config.user], [['/data', '/logs', '/c'], '']);
    assert.match(warnings[0] ?? '', /^Dockerfile:3:1: VOLUME ".\/logs" means \/logs/);
    assert.match(warnings[1] ?? '', /^Dockerfile:5:1: USER "\$NONE" is empty after expansion/);
  });
});

describe('ONBUILD', () => {
  it('of a base image runs first, and is not inherited', () => {
    const config = { onBuild: ['ENV A=1', 'COPY --from=other:1 /x /y', 'RUN <<E\nmake\nE'] };
    const planned = plan('LABEL a=$A', { config });
    assert.deepEqual(
      planned.operations.map((operation) => operation.text),
      ['ENV A=1', 'COPY --from=other:1 /x /y', 'RUN <<E', 'LABEL a=$A'],
    );
    assert.deepEqual([planned.config.onBuild, planned.config.labels], [undefined, { a: '1' }]);
    assert.deepEqual(
      planned.operations[2]?.action.kind === 'run' && planned.operations[2].action.argv.at(-1),
      'make\n',
    );
  });

  it('of a base image can use earlier stages of the current file', () => {
    const config = { onBuild: ['COPY --from=one /x /y', 'COPY --from=0 /x /z', 'COPY --from=two /x /'] };
    const { operations } = planFile('FROM a AS one\nFROM base', { index: 1, config });
    assert.deepEqual(
      operations.map(({ action }) => action.kind === 'copy' && action.from),
      [
        { kind: 'stage', index: 0 },
        { kind: 'stage', index: 0 },
        { kind: 'image', reference: 'two' },
      ],
    );
  });

  it('of an earlier stage keeps its position in the file', () => {
    const text = 'FROM a AS one\nFROM b AS two\nONBUILD COPY --from=one x /y\nFROM two';
    const [operation] = planFile(text, {
      index: 2,
      config: { onBuild: ['COPY --from=one x /y'] },
    }).operations;
    assert.deepEqual(operation?.position, { line: 3, column: 9 });
    assert.ok(operation?.action.kind === 'copy');
    assert.deepEqual(operation.action.from, { kind: 'stage', index: 0 });
  });

  it('of a base image reports that image in errors', () => {
    const refused =
      (trigger: string): (() => PlannedStage) =>
      () =>
        plan('', { config: { onBuild: [trigger] } });
    assert.throws(refused('RNU x'), /^SkepError: ONBUILD of base:1:1: unknown instruction "RNU"/);
    assert.throws(refused('FROM x'), /^SkepError: ONBUILD of base:1:1: FROM is not allowed/);
    assert.throws(refused('COPY --from=0 a b'), /^SkepError: ONBUILD of base:1:13: "0" is the stage itself/);
    assert.throws(refused(''), /^SkepError: ONBUILD of base:1:1: empty instruction/);
  });
});

describe('RUN', () => {
  it('has the environment, working directory and user at its position, and build arguments', () => {
    const action = actionOf('run', 'ENV E=1\nARG A=2 N\nWORKDIR /w\nUSER me\nRUN --network=host ["x", "y"]', {
      options: { buildArgs: { https_proxy: 'p', other: 'o' } },
    });
    assert.deepEqual(action, {
      kind: 'run',
      argv: ['x', 'y'],
      env: [PATH, 'E=1', 'A=2', 'HTTPS_PROXY=p', 'https_proxy=p'],
      workdir: '/w',
      user: 'me',
      mounts: [],
      network: 'host',
      isPrivileged: false,
      script: null,
    });
    assert.equal(actionOf('run', 'RUN x', { options: { network: 'none' } }).network, 'none');
    assert.deepEqual(actionOf('run', 'RUN x', { config: { env: [], workingDir: '' } }).env, [PATH]);
    assert.equal(actionOf('run', 'RUN x', { config: { workingDir: '' } }).workdir, '/');
  });

  it('is privileged with --security=insecure, if that is allowed', () => {
    const config = { onBuild: ['RUN --security=insecure make'] };
    const options = { allow: ['security.insecure'] };
    const text = 'RUN --security=insecure make';
    assert.equal(actionOf('run', text, { options }).isPrivileged, true);
    assert.equal(plan('', { config, options }).operations.length, 1);
    assert.equal(actionOf('run', 'RUN --security=sandbox make').isPrivileged, false);
    const message = /^Dockerfile:2:16: RUN --security=insecure is not allowed: .* --allow security.insecure/;
    assert.throws(() => plan(text, { options: { allow: ['network.host'] } }), { message });
    assert.throws(
      () => plan('', { config }),
      /^SkepError: ONBUILD of base:1:16: RUN --security=insecure is not/,
    );
  });

  it('passes a here-document to the shell, or runs it as a script if it starts with #!', () => {
    assert.deepEqual(actionOf('run', 'RUN <<E\na $B\nb\nE').argv, ['/bin/sh', '-c', 'a $B\nb\n']);
    assert.deepEqual(actionOf('run', 'RUN << E\na $B\nb\nE').argv, ['/bin/sh', '-c', 'a $B\nb\n']);
    assert.deepEqual(actionOf('run', 'RUN cat << E > /x\na\nE').argv, [
      '/bin/sh',
      '-c',
      'cat << E > /x\na\nE',
    ]);
    const script = actionOf('run', 'RUN <<-E\n\t#!/bin/awk -f\n\tBEGIN\n\tE');
    assert.deepEqual(
      [script.argv, script.script],
      [['/dev/pipes/E'], { name: 'E', content: '#!/bin/awk -f\nBEGIN\n' }],
    );
    assert.deepEqual(actionOf('run', 'RUN cat <<A - 3<<B > /x\n1\nA\n2\nB').argv, [
      '/bin/sh',
      '-c',
      'cat <<A - 3<<B > /x\n1\nA\n2\nB',
    ]);
  });

  it('supports mounts with default options', () => {
    const mountsOf = (flags: string): unknown =>
      actionOf('run', `WORKDIR /w\nARG D=/d\nRUN ${flags} x`).mounts;
    const owner = { uid: 0, gid: 0 };
    const cache = {
      kind: 'cache',
      readOnly: false,
      sharing: 'shared',
      from: null,
      source: '',
      mode: 0o755,
      ...owner,
    };
    assert.deepEqual(mountsOf('--mount=type=cache,target=c'), [{ ...cache, id: '/w/c', target: '/w/c' }]);
    assert.deepEqual(
      mountsOf('--mount=type=cache,id=i,dst=$D,sharing=locked,ro,from=img,src=/s/,mode=0700,uid=1,gid=2'),
      [
        {
          ...{ kind: 'cache', id: 'i', target: '/d', readOnly: true, sharing: 'locked', source: 's' },
          ...{ from: { kind: 'image', reference: 'img' }, mode: 0o700, uid: 1, gid: 2 },
        },
      ],
    );
    const bind = { kind: 'bind', target: '/b', from: { kind: 'context' }, source: '', readOnly: true };
    assert.deepEqual(mountsOf('--mount=target=/b'), [bind]);
    assert.deepEqual(mountsOf('--mount=target=/b,from=i:2'), [
      { ...bind, from: { kind: 'image', reference: 'i:2' } },
    ]);
    assert.deepEqual(mountsOf('--mount=type=bind,rw,source=a/../b,target=/b'), [
      { ...bind, readOnly: false, source: 'b' },
    ]);
    assert.deepEqual(mountsOf('--mount=type=tmpfs,target=/t,size=64m --mount=type=tmpfs,target=/u'), [
      { kind: 'tmpfs', target: '/t', sizeBytes: 64 << 20 },
      { kind: 'tmpfs', target: '/u', sizeBytes: null },
    ]);
    const secret = { kind: 'secret', id: 's', environment: '', required: false, mode: 0o400, ...owner };
    assert.deepEqual(mountsOf('--mount=type=secret,id=s'), [{ ...secret, target: '/run/secrets/s' }]);
    assert.deepEqual(mountsOf('--mount=type=secret,target=/own/s,required'), [
      { ...secret, target: '/own/s', required: true },
    ]);
    assert.deepEqual(mountsOf('--mount=type=secret,id=team/key:1,readonly'), [
      { ...secret, id: 'team/key:1', target: '/run/secrets/key:1' },
    ]);
    assert.deepEqual(mountsOf('--mount=type=secret,id=s,env=TOKEN'), [
      { ...secret, target: '', environment: 'TOKEN' },
    ]);
    assert.deepEqual(mountsOf('--mount=type=secret,id=s,env=TOKEN,target=/t,mode=0444'), [
      { ...secret, target: '/t', environment: 'TOKEN', mode: 0o444 },
    ]);
  });

  const refused: readonly (readonly [flags: string, message: RegExp])[] = [
    ['type=cache', /Dockerfile:2:13: RUN --mount=type=cache: target="": expected a path/],
    ['type=cache,target=/', /Dockerfile:2:31: .*: expected a path other than the root/],
    ['type=cache,target=/a,sharing=all', /:2:42: .*: expected shared, private or locked/],
    ['type=cache,target=/a,mode=rwx', /:2:39: .*: expected an octal number/],
    ['type=cache,target=/a,uid=-1', /:2:38: .*: expected a number up to/],
    ['type=bind,target=/a,readonly=perhaps', /:2:42: .*: expected true or false/],
    ['type=tmpfs,target=/a,size=big', /:2:39: .*: expected a size/],
    ['type=secret', /:2:13: .*id="": expected the name of a secret/],
    ['type=secret,id=a,source=b', /:2:37: .*: expected id= or source=, not both/],
    ['type=secret,id=a,env=1x', /:2:34: .*: expected the name of a variable/],
  ];
  for (const [flags, message] of refused) {
    it(`refuses --mount=${flags}`, () => {
      assert.throws(() => plan(`RUN --mount=${flags} x`), { code: 'INVALID_ARGUMENT', message });
    });
  }
});

describe('COPY and ADD', () => {
  it('resolve sources in the context, and the destination relative to the working directory', () => {
    assert.deepEqual(
      actionOf('copy', 'WORKDIR /w\nCOPY --chown=a:b --chmod=0640 --exclude=*.o ./x /../y z/* d/'),
      {
        kind: 'copy',
        name: 'COPY',
        unpacks: false,
        from: { kind: 'context' },
        sources: ['x', 'y', 'z/*'],
        remotes: [],
        inline: [],
        destination: '/w/d/',
        owner: 'a:b',
        mode: 0o640,
        exclude: ['*.o'],
        keepsParents: false,
      },
    );
    assert.equal(actionOf('copy', 'ADD a.tar /').unpacks, true);
    assert.equal(actionOf('copy', 'ADD --unpack=false a.tar /').unpacks, false);
    const sourcesOf = (text: string): readonly string[] => actionOf('copy', `COPY ${text} /d/`).sources;
    assert.deepEqual(sourcesOf('--parents /a/../b/./c/./d/ ./a/b ./././c x/./'), [
      ...['b/./c/d', 'a/b', 'c', 'x/./'],
    ]);
    assert.deepEqual(sourcesOf('a/./b'), ['a/b']);
  });

  it('use the destination as folder if there are several sources', () => {
    assert.equal(actionOf('copy', 'COPY a b /c').destination, '/c/');
    assert.equal(actionOf('copy', 'COPY a <<b /c\nb').destination, '/c/');
    assert.equal(actionOf('copy', 'COPY * /c').destination, '/c');
    assert.equal(actionOf('copy', 'WORKDIR /w\nCOPY a $NONE').destination, '/w/');
  });

  it('use the destination as folder if it ends with a slash or a dot', () => {
    const destinationOf = (text: string): string =>
      actionOf('copy', `WORKDIR /w\nCOPY a ${text}`).destination;
    assert.deepEqual(['.', './', 'x', 'x/', '/', '/y/.', '..'].map(destinationOf), [
      '/w/',
      '/w/',
      '/w/x',
      '/w/x/',
      '/',
      '/y/',
      '/',
    ]);
  });

  it('copy here-documents', () => {
    const action = actionOf('copy', 'ARG N=you\nCOPY <<a <<"b" /d/\nhi $N\na\nhi $N\nb');
    assert.deepEqual(action.inline, [
      { name: 'a', content: 'hi you\n' },
      { name: 'b', content: 'hi $N\n' },
    ]);
    const contentOf = (text: string): string | undefined =>
      actionOf('copy', `COPY <<E /f\n${text}\nE`).inline[0]?.content;
    assert.deepEqual(['\\', '\\\\', '\\$', `"'`].map(contentOf), ['\n', '\\\n', '$\n', `"'\n`]);
  });

  const refused: readonly (readonly [text: string, message: RegExp])[] = [
    ['COPY --chmod=u+y a b', /Dockerfile:2:14: --chmod="u\+y": expected an octal number/],
    ['COPY --chmod=9 a b', /--chmod="9": expected an octal number/],
    ['COPY --chown=a:b:c a b', /Dockerfile:2:14: --chown="a:b:c": expected USER\[:GROUP\]/],
    ['COPY $NONE b', /Dockerfile:2:6: a source is empty/],
    ['ARG U=https://x\nCOPY $U/y /z', /Dockerfile:3:6: "https:\/\/x\/y" is an address/],
    ['ADD --checksum=x a b', /Dockerfile:2:16: ADD --checksum: expected one address/],
    ['ADD --keep-git-dir a b', /Dockerfile:2:22: ADD --keep-git-dir: expected the address of a repository/],
    ['ADD https://me:secret@x/ /a/', /Dockerfile:2:5: "https:\/\/x\/": the address has no file name/],
    ['USER a/b', /Dockerfile:2:6: USER "a\/b": expected USER/],
    ['WORKDIR $NONE', /Dockerfile:2:9: WORKDIR is empty/],
    ['EXPOSE 0', /Dockerfile:2:8: EXPOSE "0": expected PORT/],
    ['EXPOSE 1 8080:', /Dockerfile:2:10: EXPOSE "8080:": expected PORT/],
    ['EXPOSE :80', /EXPOSE ":80": expected PORT/],
    ['EXPOSE web:80', /EXPOSE "web:80": expected PORT/],
    ['EXPOSE 1-2:3-5', /EXPOSE "1-2:3-5": expected PORT/],
    ['EXPOSE x:1:2', /EXPOSE "x:1:2": expected PORT/],
    ['EXPOSE 80/tcp/udp', /expected PORT/],
    ['VOLUME $NONE', /Dockerfile:2:8: VOLUME "": expected a path/],
    ['STOPSIGNAL now!', /Dockerfile:2:12: STOPSIGNAL "NOW!": expected a signal/],
    ['LABEL __proto__=x', /Dockerfile:2:7: the label name "__proto__" is reserved/],
  ];
  for (const [text, message] of refused) {
    it(`refuse ${JSON.stringify(text)}`, () => {
      assert.throws(() => plan(text), { code: 'INVALID_ARGUMENT', message });
    });
  }
});

describe('the history of a planned image', () => {
  it('contains the normalized instruction and its position', () => {
    const operation = lastOf('run  a \\\n b <<E\nx\nE');
    assert.deepEqual([operation.text, operation.position], ['RUN a  b <<E', { line: 2, column: 1 }]);
  });
});
