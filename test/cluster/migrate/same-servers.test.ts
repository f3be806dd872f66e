import { describeSwitch } from './switch-cases.ts';

describeSwitch('migsame', true);
