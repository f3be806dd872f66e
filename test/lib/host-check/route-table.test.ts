import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { hostRoutesOf, MAX_HOST_ROUTES } from '../../../lib/host-check/route-table.ts';

const HEAD = 'Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n';

function row(link: string, destination: string, mask: string, flags = '0001'): string {
  return `${link}\t${destination}\t00000000\t${flags}\t0\t0\t0\t${mask}\t0\t0\t0\n`;
}

function row6(link: string, destination: string, length: string, flags = '00000001'): string {
  const zero = '0'.repeat(32);
  return `${destination.padEnd(32, '0')} ${length} ${zero} 00 ${zero} 00000100 00000001 00000000 ${flags}     ${link}\n`;
}

describe('hostRoutesOf', () => {
  it('returns each subnet once, with the longest prefix first', () => {
    const table =
      HEAD +
      row('eth0', '000010AC', '0000F0FF', '0003') +
      row('eth0', '0001A8C0', '00FFFFFF') +
      row('eth1', '0001A8C0', '00FFFFFF') +
      row('eth0', '0701A8C0', 'FFFFFFFF', '0007');
    assert.deepEqual(hostRoutesOf(table, ''), ['192.168.1.7/32', '192.168.1.0/24', '172.16.0.0/12']);
  });

  it('adds the gateways, own addresses and name servers that only the default route covers', () => {
    const byGateway = row('eth0', '00000000', '00000000', '0003').replace(
      '\t00000000\t0003',
      '\t01011FAC\t0003',
    );
    const own = [
      { link: 'eth0', address: '10.0.1.5' },
      { link: 'eth1', address: '10.9.0.7' },
      { link: 'skep0', address: '10.255.0.2' },
    ];
    const resolvConf =
      'nameserver 127.0.0.53\r\n# nameserver 10.7.7.7\r\nnameserver\t10.0.0.2\r\nnameserver ::1';
    assert.deepEqual(
      hostRoutesOf(HEAD + byGateway + row('eth0', '0001000A', '00FFFFFF'), '', { own, resolvConf }),
      ['10.0.0.2/32', '10.9.0.7/32', '172.31.1.1/32', '10.0.1.0/24'],
    );
  });

  it('excludes default routes, those of Skep, unreachable ones, and reserved addresses', () => {
    const table =
      HEAD +
      row('eth0', '00000000', '00000000', '0003') +
      row('skep0', '0002010A', 'FFFFFFFF') +
      row('skep-wg0', '0003010A', 'FFFFFFFF') +
      row('skt0123', '0004010A', 'FFFFFFFF') +
      row('*', '0005010A', 'FFFFFFFF', '0205') +
      row('eth0', '0000FEA9', '0000FFFF') +
      row('eth9', '0006010A', '00FFFFFF', '0000');
    const table6 =
      row6('eth0', '', '00', '00000003') +
      row6('eth0', 'fe80', '40') +
      row6('eth0', 'ff00', '08') +
      row6('lo', 'fd00', '80', '80200001') +
      row6('eth0', 'fd00', '80', '80200001') +
      row6('skep0', 'fd01', '80');
    assert.deepEqual(hostRoutesOf(table, table6), []);
  });

  it('returns IPv4 and IPv6 routes', () => {
    assert.deepEqual(
      hostRoutesOf(HEAD + row('eth0', '0001A8C0', '00FFFFFF'), row6('eth0', 'fd000001', '40')),
      ['192.168.1.0/24', 'fd00:1::/64'],
    );
  });

  it('returns a limited number of routes, with equal shares of both families', () => {
    const many = Array.from({ length: 200 }, (_, index) =>
      row('eth0', `0000${(index + 1).toString(16).padStart(2, '0').toUpperCase()}0A`, '0000FFFF'),
    ).join('');
    const many6 = Array.from({ length: 200 }, (_, index) =>
      row6('eth0', `fd${index.toString(16).padStart(2, '0')}`, '20'),
    ).join('');
    assert.equal(hostRoutesOf(HEAD + many, '').length, MAX_HOST_ROUTES);
    assert.equal(hostRoutesOf('', many6).length, MAX_HOST_ROUTES);
    const both = hostRoutesOf(HEAD + many, many6);
    assert.equal(both.length, MAX_HOST_ROUTES);
    assert.equal(both.filter((text) => text.includes(':')).length, MAX_HOST_ROUTES / 2);
  });
});
