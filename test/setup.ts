/** test/build.mjs adds an import of this file to every test file. */
import './array-lengths.js';
import './keep-alive.js';
