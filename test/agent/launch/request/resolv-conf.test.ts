import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { resolvConfText } from '../../../../agent/launch/request/container-request.ts';

const HOST =
  'nameserver 192.0.2.1\ndomain old.example\n search  corp.example\tlab.example \noptions edns0 trust-ad\n';
const NOTHING = { nameServers: ['169.254.1.1'], search: [], options: [] };

describe('the resolv.conf of a container', () => {
  it('contains search domains and options of the node, and resolves short names without domains first', () => {
    assert.equal(
      resolvConfText(NOTHING, HOST),
      'nameserver 169.254.1.1\nsearch corp.example lab.example\noptions edns0 trust-ad ndots:0\n',
    );
    assert.equal(resolvConfText(NOTHING, 'domain a.example\n').split('\n')[1], 'search a.example');
  });

  it('contains all options, the last value of each, and only the last search domains', () => {
    const host = [
      '# options debug',
      '; search comment.example',
      'search first.example',
      'options ndots:3 rotate',
      'search\ta.example \t b.example',
      'options\ttimeout:2  ndots:5',
      'options',
      'search ',
      'options edns0 rotate # x',
    ];
    const text =
      'nameserver 169.254.1.1\nsearch a.example b.example\noptions timeout:2 ndots:5 edns0 rotate # x\n';
    assert.equal(resolvConfText(NOTHING, host.join('\n')), text);
    assert.equal(resolvConfText(NOTHING, host.join('\r\n')), text);
    assert.match(resolvConfText(NOTHING, 'search a b\ndomain c d\n'), /^search c$/m);
    assert.match(resolvConfText({ ...NOTHING, options: ['ndots:1', 'ndots:2'] }, ''), /^options ndots:2$/m);
  });

  it('contains the settings of the container instead of those of the node', () => {
    const spec = { nameServers: ['a', 'b'], search: ['x.example'], options: ['timeout:1'] };
    assert.equal(
      resolvConfText(spec, HOST),
      'nameserver a\nnameserver b\nsearch x.example\noptions timeout:1 ndots:0\n',
    );
  });

  it('contains no search domain if the container sets "."', () => {
    assert.equal(
      resolvConfText({ ...NOTHING, search: ['.'] }, HOST),
      'nameserver 169.254.1.1\noptions edns0 trust-ad ndots:0\n',
    );
  });

  it('keeps a configured ndots option', () => {
    assert.match(resolvConfText({ ...NOTHING, options: ['ndots:2'] }, HOST), /^options ndots:2$/m);
    assert.match(resolvConfText(NOTHING, 'options ndots:5\n'), /^options ndots:5$/m);
  });
});
