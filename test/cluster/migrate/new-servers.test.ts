import { describeSwitch } from './switch-cases.ts';

describeSwitch('mignew', false);
