/** The version that nodes report; must match package.json. */
export const VERSION = '0.5.0';
