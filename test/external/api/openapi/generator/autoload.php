<?php
// Loads the generated client and Debian's Guzzle, as Composer's autoloader would.
require 'GuzzleHttp/autoload.php';

spl_autoload_register(function ($class) {
    if (str_starts_with($class, 'Lumesh\\')) require 'lumesh/lib/' . strtr(substr($class, 7), '\\', '/') . '.php';
});
