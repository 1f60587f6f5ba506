/** test/build.mjs adds an import of this file to every test file. */
import root from 'tap';
import './array-lengths.js';
import './keep-alive.js';
import { deleteDirectoriesLast } from './directories.js';

deleteDirectoriesLast(root);
// Nested tests inherit this hook.
root.beforeEach(deleteDirectoriesLast);
