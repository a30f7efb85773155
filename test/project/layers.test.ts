/**
 * Checks the layering of src/, test/ and bench/, and shows on synthetic trees that the check can fail.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { test } from 'node:test'
import { packagesAt, readTree, root } from './checkout.ts'
import { aliasViolations, GLOBAL_EXCEPTIONS, LAYERS, layerViolations, uiViolations } from './layers.ts'

const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const runtimePackages = packagesAt('run')

const of = (files: Record<string, string>) => layerViolations(new Map(Object.entries(files)), ['yaml'])

test('the folders of src/ import only from the layers above them, through index.ts, without cycles', () => {
  const tree = new Map([...readTree('src', ['.ts']), ...readTree('test', ['.ts']), ...readTree('bench', ['.ts'])])
  assert.deepEqual(layerViolations(tree, runtimePackages), [])
})

test('ui/ imports only browser packages and, from src/, only client types', () => {
  assert.deepEqual(uiViolations(readTree('ui', ['.ts', '.tsx']), packagesAt('browser')), [])
  const found = (source: string) => uiViolations(new Map([['ui/a.tsx', source]]), ['preact']).length
  assert.equal(found("import { h } from 'preact/hooks'\nimport type { A } from '#client'"), 0)
  for (const specifier of ['#client', '#api', 'node:fs', 'react', './b.ts', '../src/base/clock.ts']) {
    assert.equal(found(`import { a } from '${specifier}'`), 1, specifier)
  }
  assert.equal(
    uiViolations(
      new Map([
        ['ui/a.ts', "import './b.ts'"],
        ['ui/b.ts', "import './a.ts'"],
      ]),
      [],
    ).length,
    1,
  )
})

test('the folders of ui/ import only from the layers above them', () => {
  const found = (from: string, to: string) =>
    uiViolations(
      new Map([
        [`ui/${from}`, `import '${posix.relative(posix.dirname(from), to).replace(/^(?!\.)/, './')}'`],
        [`ui/${to}`, ''],
      ]),
      [],
    ).length
  assert.equal(found('services/page.tsx', 'parts/rows.tsx'), 0)
  assert.equal(found('main.tsx', 'services/page.tsx'), 0)
  assert.equal(found('parts/rows.tsx', 'services/page.tsx'), 1)
  assert.equal(found('services/page.tsx', 'main.tsx'), 1)
  assert.equal(found('main.tsx', 'elsewhere/page.tsx'), 1)
})

test('package.json#imports lists exactly the index.ts files of src/', () => {
  const folders = LAYERS.filter((name) => existsSync(join(root, 'src', name, 'index.ts')))
  assert.deepEqual(aliasViolations(manifest.imports, folders), [])
})

test('every exception to the rule about globals has a reason', () => {
  for (const { path, reason } of GLOBAL_EXCEPTIONS) assert.ok(reason.length > 10, path)
})

test('layerViolations() accepts imports of a layer above, of a Node module, and of a sibling file', () => {
  const found = of({
    'src/net/tls.ts':
      "import { a } from '#base'\nimport net from 'node:net'\nimport yaml from 'yaml'\nimport { b } from './alpn.ts'\nnew Date(5)\nBuffer.from('msgpack')",
    'src/net/alpn.ts': 'export const b = 1',
    'src/net/tls.test.ts':
      "import packet from 'dns-packet'\nimport { c } from '#net'\nimport { a } from './index.ts'\nDate.now()",
    'src/net/index.ts': "export * from './tls.ts'",
    'test/e2e-local/up.test.ts':
      "import { join, posix } from 'node:path'\nimport { a } from './b.ts'\nimport { c } from '#client'",
  })
  assert.deepEqual(found, [])
})

test('layerViolations() rejects an import of a layer below', () => {
  assert.deepEqual(of({ 'src/net/tls.ts': "\nimport { a } from '#gossip'" }), [
    'src/net/tls.ts:2: imports "#gossip": "gossip" is below "net"',
  ])
})

test('layerViolations() keeps the tables of a server out of local services', () => {
  const source = "import type { State } from '#state'"
  assert.equal(of({ 'src/agent/services/remote/a.ts': source }).length, 1)
  assert.deepEqual(of({ 'src/agent/services/a.test.ts': source, 'src/agent/server-view.ts': source }), [])
})

test('layerViolations() rejects every import that bypasses an index.ts', () => {
  const refused = (source: string) => of({ 'src/net/tls.ts': source }).length
  assert.equal(refused("import { a } from '../base/clock.ts'"), 1)
  assert.equal(refused("export { a } from '../base/clock.ts'"), 1)
  assert.equal(refused("const a = await import('../base/clock.ts')"), 1)
  assert.equal(refused("import '../base/clock.ts'"), 1)
  assert.equal(refused("import type { A } from '#net'"), 1)
  assert.equal(refused("import { a } from '#elsewhere'"), 1)
  assert.equal(refused("import msgpack from 'msgpack'"), 1)
  assert.equal(refused("import { a } from './missing.ts'"), 1)
  assert.equal(of({ 'test/compat/serf.test.ts': "import { a } from '../../src/gossip/core.ts'" }).length, 1)
})

test('layerViolations() lets only tests and fixtures import from a testing/ folder', () => {
  const importing = (path: string, specifier: string) =>
    of({ 'src/net/testing/tls-fixture.ts': '', [path]: `import { a } from '${specifier}'` })
  for (const [path, specifier] of [
    ['src/net/tls.ts', './testing/tls-fixture.ts'],
    ['src/gossip/core.ts', '../net/testing/tls-fixture.ts'],
  ] as const) {
    assert.deepEqual(importing(path, specifier), [
      `${path}:1: imports "${specifier}": only tests and fixtures may import a fixture`,
    ])
  }
  assert.deepEqual(importing('src/net/tls.test.ts', './testing/tls-fixture.ts'), [])
  assert.deepEqual(importing('src/gossip/core.test.ts', '../net/testing/tls-fixture.ts'), [])
  assert.deepEqual(importing('src/gossip/testing/fixture.ts', '../../net/testing/tls-fixture.ts'), [])
  assert.deepEqual(importing('bench/gossip.ts', '../src/net/testing/tls-fixture.ts'), [])
})

test('layerViolations() rejects a fixture outside a testing/ folder', () => {
  for (const name of ['fixture.ts', 'tls-fixture.ts']) {
    assert.deepEqual(of({ [`src/net/${name}`]: '' }), [`src/net/${name}: a fixture belongs in a testing/ folder`])
    assert.deepEqual(of({ [`src/net/testing/${name}`]: '' }), [])
  }
})

test('layerViolations() reports an import cycle inside a folder once, including type-only imports', () => {
  const found = of({
    'src/net/a.ts': "import { b } from './b.ts'",
    'src/net/b.ts': "import type { C } from './deep/c.ts'",
    'src/net/deep/c.ts': "import { a } from '../a.ts'",
    'src/net/d.ts': "import { a } from './a.ts'",
  })
  assert.deepEqual(found, ['src/net/a.ts: import cycle: a.ts → b.ts → c.ts → a.ts'])
})

test('layerViolations() rejects process globals outside base/, but not in comments or strings', () => {
  const shared = [
    'Date.now()',
    'new Date()',
    'new Date',
    'Math.random()',
    'performance.now()',
    'process.env.HOME',
    'process.hrtime()',
  ]
  for (const global of shared) {
    assert.equal(of({ 'src/net/tls.ts': `const a = ${global}` }).length, 1, global)
    assert.equal(of({ 'src/net/tls.ts': `const a = \`it is \${${global}}\`` }).length, 1, global)
    assert.deepEqual(of({ 'src/base/clock.ts': `const a = ${global}` }), [], global)
    assert.deepEqual(of({ 'src/net/tls.ts': `// ${global}\n/* ${global} */ const a = '${global}'` }), [], global)
    assert.deepEqual(of({ 'src/net/tls.ts': `const a = /['"\`]/; const b = \`${global}\`` }), [], global)
  }
  for (const source of [
    "import { env, pid } from 'node:process'",
    'const { now } = Date',
    'const { env: e } = process',
  ]) {
    assert.equal(of({ 'src/net/tls.ts': source }).length, 1, source)
  }
  assert.deepEqual(of({ 'src/net/tls.ts': "import { pid } from 'node:process'" }), [])
  assert.deepEqual(of({ 'src/cli/main.ts': 'process.env.HANSE' }), [])
  assert.equal(of({ 'src/cli/main.ts': 'Date.now()' }).length, 1)
})

test('layerViolations() rejects unknown folders, nested index.ts files and meaningless names', () => {
  for (const path of [
    'src/misc/a.ts',
    'src/a.ts',
    'src/net/utils.ts',
    'src/net/string-utils/a.ts',
    'src/net/helper.ts',
    'src/net/yamux/index.ts',
  ]) {
    const found = of({ [path]: '' })
    if (path.includes('string-utils')) assert.deepEqual(found, [])
    else assert.equal(found.length, 1, path)
  }
  assert.equal(of({ 'src/net/utils/a.ts': '' }).length, 1)
})

test('aliasViolations() rejects an alias without a folder, a wrong target and an index.ts without an alias', () => {
  const imports = { '#base': './src/base/index.ts', '#net': './src/net.ts', '#misc': './src/misc/index.ts' }
  assert.equal(aliasViolations(imports, ['base', 'net', 'store']).length, 3)
})
