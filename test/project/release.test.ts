/**
 * The release that `npm run build` writes is self-contained and is a valid npm package.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { builtinModules } from 'node:module'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import { after, test } from 'node:test'
import { parse } from 'yaml'
import { packagesAt, root } from './checkout.ts'

/** The script's exports, declared here because scripts are plain JavaScript without types. */
interface BuildScript {
  buildRelease(out: string): Promise<string>
}
const { buildRelease }: BuildScript = await import(new URL('../../scripts/build.mjs', import.meta.url).href)

const folder = mkdtempSync(join(tmpdir(), 'hanse-release-'))
after(() => rmSync(folder, { recursive: true, force: true }))

const program = await buildRelease(folder)
const dependencies = join(folder, 'lib/hanse')
const texts = readdirSync(dependencies).map((file) => readFileSync(join(dependencies, file), 'utf8'))

test('the release needs no other package, and contains every file that it starts or loads', () => {
  // An error message of the AWS SDK quotes a call in brackets.
  const loaded = texts.flatMap((text) => [...text.matchAll(/\brequire\("([^"]+)"\)(?!;\])/g)])
  const started = texts.flatMap((text) => [...text.matchAll(/new URL\("([^"]+)", require\("url"\)/g)])
  assert.ok(loaded.length > 100 && started.length >= 3, `${loaded.length} loaded, ${started.length} started`)
  for (const [, name = ''] of [...loaded, ...started]) {
    const isThere = name.startsWith('.')
      ? existsSync(join(dependencies, name))
      : builtinModules.includes(name.replace('node:', ''))
    assert.ok(isThere || name === 'node:sqlite', `"${name}" is not in the release`)
  }
})

test('the release is a package that contains its command and lists the bundled packages', () => {
  const { name, version, bin } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  assert.deepEqual([name, typeof version], ['hanse', 'string'])
  assert.equal(join(folder, bin.hanse), program)
  assert.match(readFileSync(join(folder, 'LICENSES-OF-PACKAGES.txt'), 'utf8'), /^yaml [\d.]+ \(ISC\)$/m)
})

test('the SBOM lists the packages that production code may import, and each of its packages has a license text', () => {
  const { components } = JSON.parse(readFileSync(join(folder, 'sbom.cdx.json'), 'utf8'))
  const bundled: string[] = components.map((component: { 'bom-ref': string }) => component['bom-ref'])
  const { devDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const shipped = [...packagesAt('run'), ...packagesAt('browser')].map((name) => `${name}@${devDependencies[name]}`)
  assert.ok(shipped.length > 10)
  for (const ref of shipped) assert.ok(bundled.includes(ref), ref)
  const licenses = readFileSync(join(folder, 'LICENSES-OF-PACKAGES.txt'), 'utf8')
  for (const ref of bundled) assert.ok(licenses.includes(`${ref.replace(/@(?=\d)/, ' ')} (`), ref)
  assert.match(licenses, /^Copyright 2008 Google Inc\./m, 'the BSD notice in a source file of @bufbuild/protobuf')
})

test('the release, its command, the lock file, the chart and its default image have the version of package.json', () => {
  const read = (...path: string[]) => parse(readFileSync(join(...path), 'utf8'))
  const { version } = read(root, 'package.json')
  const chart = read(folder, 'charts/hanse/Chart.yaml')
  const lock = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'))
  const env = { HOME: folder, PATH: dirname(process.execPath) + delimiter + process.env.PATH }
  const versions = {
    release: read(folder, 'package.json').version,
    command: JSON.parse(execFileSync(program, ['version', '-format=json'], { encoding: 'utf8', env })).Hanse,
    lock: lock.version,
    chart: chart.version,
    appVersion: chart.appVersion,
    // An empty value selects the appVersion.
    image: read(folder, 'charts/hanse/values.yaml').global.image?.replace('hanse:', '') || chart.appVersion,
  }
  for (const [name, found] of Object.entries(versions)) assert.equal(found, version, name)
})

test('npm installs no other package with the release, nor with a package of the checkout', () => {
  for (const place of [folder, root]) {
    const fields = Object.keys(JSON.parse(readFileSync(join(place, 'package.json'), 'utf8')))
    assert.deepEqual(
      fields.filter((field) => /^(?!dev).*dependencies$/i.test(field)),
      [],
    )
  }
})

test('npm pack includes only the release, whose systemd units start existing commands', async () => {
  const { files } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  assert.deepEqual(files, ['dist'])
  for (const unit of ['hanse.service', 'hanse-client.service', 'hanse-mesh-gateway.service']) {
    const text = readFileSync(join(folder, 'systemd', unit), 'utf8')
    const [, words = ''] = /^ExecStart=\/usr\/local\/bin\/hanse (agent|connect proxy) -/m.exec(text) ?? []
    assert.notEqual(words, '', unit)
  }
})

test('building a release over an earlier build leaves no stale files', async () => {
  const before = readdirSync(dependencies).sort()
  const stale = [join(dependencies, 'removed.js'), join(folder, 'docs/guides/removed.md')]
  for (const file of stale) writeFileSync(file, '')
  await buildRelease(folder)
  assert.deepEqual(readdirSync(dependencies).sort(), before)
  assert.deepEqual(stale.filter(existsSync), [])
})

test("a client agent loads neither the server's code nor the probes before it starts gossip", () => {
  const declaring = (name: string) => {
    const found = texts.filter((text) => new RegExp(`^(?:async )?(?:function|const|var) ${name}\\b`, 'm').test(text))
    assert.ok(found.length > 0, `the release declares ${name}`)
    return found
  }
  const early = new Set(['ReadinessReporter', 'loadRebuild', 'loadConfig', 'startClientAgent'].flatMap(declaring))
  for (const text of early) {
    for (const [, file = ''] of text.matchAll(/^(?:const \S+ = )?require\("(\.[^"]+)"\);$/gm))
      early.add(readFileSync(join(dependencies, file), 'utf8'))
  }
  const isEarly = (name: string) => declaring(name).some((text) => early.has(text))
  assert.ok(isEarly('GossipPoolHost'))
  const late = [
    'Leadership',
    'State',
    'EtcdClient',
    'defineWriteOperation',
    'summarizeConsulSnapshot',
    'suggestIntentions',
    'probeHttp',
  ]
  assert.deepEqual(late.filter(isEarly), [])
})
