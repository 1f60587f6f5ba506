<?php
// Calls the generated PHP client. calls.ts describes the input and output.
require 'lumesh/vendor/autoload.php';

/** Builds a model with its setters, which validate their arguments. */
function build(string $type, $value)
{
    if (!is_array($value)) return $value;
    if (str_ends_with($type, '[]')) return array_map(fn ($item) => build(substr($type, 0, -2), $item), $value);
    if (!is_file('lumesh/lib/Model/' . basename(strtr($type, '\\', '/')) . '.php')) return $value;
    $model = new $type();
    foreach ($value as $field => $item) {
        $name = array_search($field, $type::attributeMap());
        $model->{$type::setters()[$name]}(build($type::openAPITypes()[$name], $item));
    }
    return $model;
}

$config = (new Lumesh\Configuration())->setHost($argv[1])->setAccessToken($argv[2]);
while ($call = json_decode(fgets(STDIN), true)) {
    try {
        $api = new ("Lumesh\\Api\\{$call['api']}Api")(null, $config);
        $method = new ReflectionMethod($api, $call['operation']);
        $values = [];
        foreach ($call['args'] as $i => $argument) {
            if (!isset($argument['value'])) continue;
            $values[$method->getParameters()[$i]->name] = build("Lumesh\\Model\\{$argument['name']}", $argument['value']);
        }
        echo json_encode(['result' => $method->invokeArgs($api, $values)]), "\n";
    } catch (Throwable $error) {
        echo json_encode(['error' => $error->getMessage()]), "\n";
    }
}
