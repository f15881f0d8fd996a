// Checks the types of the console's files that start with "// @ts-check": node check.mjs MODULES < openapi.json
// MODULES is the directory in which tests/install has installed this directory's packages.
// The schemas of the API are available to those files as in: @import { MonitorObject } from 'trine-api'
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import { createRequire } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import { json } from 'node:stream/consumers';

const modules = path.resolve(process.argv[2], 'node_modules');
const { default: generate, astToString } = await import(createRequire(modules + '/').resolve('openapi-typescript').replace(/\.cjs$/, '.mjs'));

const description = await json(process.stdin);
// The description allows for the fields of later releases, but the console must use only those that exist.
for (const schema of Object.values(description.components.schemas)) schema.additionalProperties = false;

using directory = fs.mkdtempDisposableSync(path.join(os.tmpdir(), 'trine-types-'));
const write = (name, text) => fs.writeFileSync(path.join(directory.path, name), text);
write('api.d.ts', astToString(await generate(description, { rootTypes: true, rootTypesNoSchemaPrefix: true, rootTypesKeepCasing: true })));
write('tsconfig.json', JSON.stringify({
  compilerOptions: { allowJs: true, noEmit: true, strict: true, noImplicitAny: false, target: 'esnext', module: 'preserve',
    types: [], paths: { 'trine-api': ['./api.d.ts'] } },
  include: [path.resolve(import.meta.dirname, '../../../internal/admin/console/static/**/*.js')],
}));
const tsc = path.join(modules, 'typescript-7/bin/tsc');
process.exitCode = spawnSync(process.execPath, [tsc, '--project', directory.path], { stdio: 'inherit' }).status ?? 1;
