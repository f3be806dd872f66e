/** Multiplies all timeouts of tests, for slow machines and tests under load. */
export const PATIENCE = Number(process.env.SKEP_TEST_PATIENCE ?? 1);
