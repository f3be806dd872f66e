import { after, before, describe } from 'node:test';
import { describeForDebian } from './debian.ts';
import { createInstallation, type Installation, skip } from './installation.ts';
import { describeInstalled } from './npm-package.ts';
import { packRepository } from './repository.ts';

// These tests share a file because npm takes long to build its package, from which the other packages are made.
describe('packages from a git repository', { skip }, () => {
  let installation: Installation;
  let npmPackage: string;

  before(async () => {
    installation = await createInstallation();
    npmPackage = await packRepository(installation);
  });
  after(() => installation.remove());

  describeInstalled(() => npmPackage);
  describeForDebian(() => npmPackage);
});
