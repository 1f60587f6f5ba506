/** test/build.mjs adds an import of this file to every test file. */
import root from 'tap';
import './support/array-lengths.js';
import './support/keep-alive.js';
import { disableUws } from '../src/listeners/uws.js';
import { deleteDirectoriesLast } from './support/directories.js';

// Selects the fallback engine in this process, as if uWebSockets.js had no binary for this system.
if (process.env.TEST_ENGINE === 'ws') disableUws();

deleteDirectoriesLast(root);
// Nested tests inherit this hook.
root.beforeEach(deleteDirectoriesLast);
