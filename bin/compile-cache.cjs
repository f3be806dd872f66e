require('./needs-node.cjs');
// Node stores the compiled code for the next start. The package of 0.1.0 fails to install
// over a folder with `.compiled` in its name.
require('node:module').enableCompileCache(`${__dirname}/../dist/.code-cache`);
