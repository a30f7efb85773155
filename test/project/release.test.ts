/**
 * The release that `npm run build` writes is self-contained and is a valid npm package.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { builtinModules } from 'node:module'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import { after, test } from 'node:test'
import { parse } from 'yaml'
import { root } from './checkout.ts'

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
  const { name, version, bin, dependencies } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  assert.deepEqual([name, typeof version, dependencies], ['hanse', 'string', undefined])
  assert.equal(join(folder, bin.hanse), program)
  assert.match(readFileSync(join(folder, 'LICENSES-OF-PACKAGES.txt'), 'utf8'), /^yaml [\d.]+ \(ISC\)$/m)
})

test('the SBOM of the release and `npm sbom --omit dev` both list every bundled package, and each has a license text', () => {
  const refsOf = (json: string): string[] =>
    JSON.parse(json).components.map((component: { 'bom-ref': string }) => component['bom-ref'])
  const bundled = refsOf(readFileSync(join(folder, 'sbom.cdx.json'), 'utf8'))
  const args = ['sbom', '--sbom-format', 'cyclonedx', '--omit', 'dev', '--package-lock-only']
  const production = refsOf(execFileSync('npm', args, { cwd: root, encoding: 'utf8' }))
  // The pinned Node is an optional dependency and is not bundled.
  // The AWS SDK declares packages that it never loads on Node, and the build leaves out gRPC's parser of .proto files.
  const unused =
    /^(?:node-(?:linux|darwin|bin-darwin)-\w+|tslib|protobufjs|@aws-sdk\/types|@smithy\/fetch-http-handler)@/
  assert.deepEqual(bundled.toSorted(), production.filter((ref) => !unused.test(ref)).sort())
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

test('the command runs when npm has installed the pinned Node next to the package, as for a project dependency', () => {
  const project = join(folder, 'project/node_modules')
  mkdirSync(project, { recursive: true })
  for (const part of ['bin', 'lib', 'scripts'])
    cpSync(join(folder, part), join(project, 'hanse/dist', part), { recursive: true })
  const pinned = readdirSync(join(root, 'node_modules')).filter((name) => /^node-[a-z]+-[a-z0-9]+$/.test(name))
  for (const name of pinned) symlinkSync(join(root, 'node_modules', name), join(project, name))
  const env = { HOME: folder, PATH: '/usr/bin:/bin' }
  const { stdout, stderr } = spawnSync(join(project, 'hanse/dist/bin/hanse'), ['version'], { encoding: 'utf8', env })
  assert.match(stdout, /^Hanse v\d/m, stderr)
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
  await buildRelease(folder)
  assert.deepEqual(readdirSync(dependencies).sort(), before)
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
