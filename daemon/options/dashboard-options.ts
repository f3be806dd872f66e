import type { Command } from 'commander';
import type { DashboardSettings } from '../../dashboard/server/tls-server.ts';

import { append } from './image-options.ts';

export function addDashboardOptions(command: Command): Command {
  return command
    .option(
      '--dashboard <address>',
      'address at which managers serve the dashboard over TLS: 0.0.0.0:8443',
      '',
    )
    .option('--dashboard-name <name>', 'additional host name of the dashboard (repeatable)', append, [])
    .option(
      '--dashboard-cert <file>',
      'TLS certificate of the dashboard (PEM); by default, the cluster issues one',
      '',
    )
    .option('--dashboard-key <file>', 'key of the certificate in --dashboard-cert', '');
}

/** Exits when the options contradict each other. */
export function dashboardSettingsOf(command: Command): DashboardSettings {
  const { dashboard, dashboardName, dashboardCert, dashboardKey } = command.opts();
  if ((dashboardCert === '') !== (dashboardKey === ''))
    command.error('--dashboard-cert and --dashboard-key must be used together', { exitCode: 2 });
  if (dashboard === '' && (dashboardCert !== '' || dashboardName.length > 0))
    command.error('--dashboard-cert and --dashboard-name need --dashboard', { exitCode: 2 });
  return {
    address: dashboard,
    names: dashboardName,
    certificateFile: dashboardCert,
    keyFile: dashboardKey,
  };
}
