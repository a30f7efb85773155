/**
 * Tests the scripts behind `npm start`, `npm test` and bin/hanse: package installation, test counts, locating Node, and
 * signal forwarding.
 *
 * The scripts are plain JavaScript that runs on any Node version. These tests import them unchanged or run them as
 * processes.
 */
import assert from 'node:assert/strict'
import { type SpawnSyncReturns, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { root } from './checkout.ts'

interface LockedPackage {
  readonly version: string
  readonly integrity?: string
  readonly optional?: boolean
}
interface Lock {
  readonly packages: Readonly<Record<string, LockedPackage>>
}
interface PackagesScript {
  stalePackage(lock: Lock, installed: Lock | undefined, onDisk: (path: string) => boolean): string | undefined
}
interface TestRunsScript {
  testFiles(folder: string, options?: { deep?: boolean }): string[]
}

const script = (name: string) => pathToFileURL(join(root, 'scripts', name)).href
const { stalePackage }: PackagesScript = await import(script('packages.mjs'))
const { testFiles }: TestRunsScript = await import(script('test-runs.mjs'))

const lock: Lock = {
  packages: {
    '': { version: '0.1.0' },
    'node_modules/a': { version: '1.0.0', integrity: 'sha512-a' },
    'node_modules/a/node_modules/@s/b': { version: '2.0.0', integrity: 'sha512-b' },
    'node_modules/other-platform': { version: '1.0.0', integrity: 'sha512-o', optional: true },
  },
}
const installed: Lock = {
  packages: {
    'node_modules/a': { version: '1.0.0', integrity: 'sha512-a' },
    'node_modules/a/node_modules/@s/b': { version: '2.0.0', integrity: 'sha512-b' },
  },
}
const there = () => true

test('stalePackage() accepts an installation that matches the lock file, without packages for other platforms', () => {
  assert.equal(stalePackage(lock, installed, there), undefined)
})

test('stalePackage() names a package that is missing, differs in version or content, or was deleted from disk', () => {
  const with_ = (path: string, entry: LockedPackage): Lock => ({ packages: { ...installed.packages, [path]: entry } })
  assert.equal(stalePackage(lock, undefined, there), 'none are installed yet')
  assert.equal(stalePackage(lock, { packages: {} }, there), 'a is missing')
  assert.match(
    stalePackage(lock, with_('node_modules/a', { version: '0.9.0' }), there) ?? '',
    /a 0\.9\.0 is installed, but the lock file requires 1\.0\.0/,
  )
  assert.ok(stalePackage(lock, with_('node_modules/a', { version: '1.0.0', integrity: 'sha512-x' }), there))
  assert.ok(stalePackage(lock, with_('node_modules/other-platform', { version: '0.1.0' }), there))
  assert.equal(
    stalePackage(lock, installed, (path) => !path.endsWith('@s/b')),
    '@s/b is missing',
  )
})

test('testFiles() finds test files, recursively only on request, and none in a missing folder', () => {
  assert.ok(testFiles('test/project').includes('test/project/scripts.test.ts'))
  assert.ok(testFiles('test', { deep: true }).includes('test/project/scripts.test.ts'))
  assert.ok(!testFiles('test').includes('test/project/scripts.test.ts'))
  assert.deepEqual(testFiles('test/nowhere'), [])
})

test('the lock file pins one Node version, and has no registry URLs', () => {
  const locked = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'))
  const nodes = Object.entries<LockedPackage>(locked.packages).filter(([path]) =>
    /^node_modules\/node-(bin-)?[a-z]+-(arm|x)64$/.test(path),
  )
  assert.equal(nodes.length, 2)
  assert.equal(new Set(nodes.map(([, { version }]) => version)).size, 1)
  assert.deepEqual(JSON.stringify(locked).match(/"resolved":"[^"]*"/g), ['"resolved":"scripts/pinned-node"'])
})

/** Creates a minimal checkout: the launcher scripts, a CLI whose source is `main`, and optionally a Node in PATH. */
function madeUpCheckout(t: TestContext, { main = '', pinned = true, systemNode = '' } = {}) {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'hanse-scripts-')))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  for (const sub of ['bin', 'scripts', 'src/cli', 'path']) mkdirSync(join(folder, sub), { recursive: true })
  for (const file of ['bin/hanse', 'scripts/node.sh', 'scripts/processes.mjs', 'scripts/lifeline.mjs']) {
    copyFileSync(join(root, file), join(folder, file))
  }
  writeFileSync(join(folder, 'src/cli/main.ts'), main)
  if (pinned) symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
  if (systemNode !== '') {
    writeFileSync(join(folder, 'path/node'), systemNode)
    chmodSync(join(folder, 'path/node'), 0o755)
  }
  const env = { HOME: join(folder, 'home'), PATH: `${join(folder, 'path')}:/usr/sbin:/sbin` }
  for (const tool of ['uname', 'dirname', 'readlink', 'mkdir', 'sh'])
    symlinkSync(`/bin/${tool}`, join(folder, 'path', tool))
  const hanse = (program: string, args: string[] = []): SpawnSyncReturns<string> =>
    spawnSync(program, args, { env, cwd: '/', encoding: 'utf8' })
  return { folder, env, hanse }
}

/** Fake Node that responds to the version query of node.sh, and otherwise prints its arguments. */
const fakeNode = (version: string) =>
  `#!/bin/sh\nif [ "$1" = --version ]; then echo v${version}; else echo "fake $*"; fi\n`

test('bin/hanse runs the CLI in the pinned Node through symlinks, with its arguments and its exit code', (t) => {
  const main = 'console.log(JSON.stringify([process.execPath, process.argv.slice(2)])); process.exitCode = 3'
  const { folder, hanse } = madeUpCheckout(t, { main })
  mkdirSync(join(folder, 'a b'))
  symlinkSync('../bin/hanse', join(folder, 'a b/one'))
  symlinkSync(join(folder, 'a b/one'), join(folder, 'two'))
  const { status, stdout, stderr } = hanse(join(folder, 'two'), ['kv', 'put', 'a b', ''])
  assert.equal(stderr, '')
  const [execPath, args] = JSON.parse(stdout)
  assert.deepEqual(args, ['kv', 'put', 'a b', ''])
  assert.equal(realpathSync(execPath), realpathSync(process.execPath))
  assert.equal(status, 3)
})

test('bin/hanse keeps its compile cache in a directory that only the user can access', (t) => {
  const main = 'console.log(process.env.NODE_COMPILE_CACHE)'
  const { folder, env, hanse } = madeUpCheckout(t, { main })
  assert.equal(hanse(join(folder, 'bin/hanse')).stdout.trim(), join(env.HOME, '.cache/hanse/compile'))
  assert.equal(statSync(join(env.HOME, '.cache/hanse/compile')).mode & 0o777, 0o700)
})

test('bin/hanse passes the memory-saving options only to a server, and only on a Node version known to support them', (t) => {
  const { folder, hanse } = madeUpCheckout(t, { main: 'console.log(process.execArgv.join(), process.argv[2])' })
  assert.match(
    hanse(join(folder, 'bin/hanse'), ['agent']).stdout,
    /,--no-node-snapshot,--no-maglev,--flush-baseline-code,--heap-growing-percent=30,--expose-gc,--max-semi-space-size=8 agent\n$/,
  )
  assert.doesNotMatch(hanse(join(folder, 'bin/hanse'), ['members', 'agent']).stdout, /snapshot/)
  for (const [version, expected] of [
    [
      '26.1.0',
      / --no-node-snapshot --no-maglev --flush-baseline-code --heap-growing-percent=30 --expose-gc --max-semi-space-size=8 \S+main.ts agent\n$/,
    ],
    ['28.0.0', /Warning --expose-gc --max-semi-space-size=8 \S+main.ts agent\n$/],
  ] as const) {
    const other = madeUpCheckout(t, { pinned: false, systemNode: fakeNode(version) })
    assert.match(other.hanse(join(other.folder, 'bin/hanse'), ['agent']).stdout, expected)
  }
})

test('bin/hanse limits the heap growth of the built-in proxy', (t) => {
  const { folder, hanse } = madeUpCheckout(t, { main: 'console.log(process.execArgv.join())' })
  const { stdout } = hanse(join(folder, 'bin/hanse'), ['connect', 'proxy'])
  assert.match(stdout, /--heap-growing-percent=\d+,--max-semi-space-size=\d+/)
})

test('servers and other commands use separate compile caches', (t) => {
  const { folder, hanse } = madeUpCheckout(t, { main: "console.log(require('node:module').getCompileCacheDir())" })
  const cacheOf = (command: string) => hanse(join(folder, 'bin/hanse'), [command]).stdout
  assert.match(cacheOf('agent'), /hanse\/compile\//)
  assert.notEqual(cacheOf('agent'), cacheOf('members'))
})

test('bin/hanse falls back to the system Node if it is new enough', (t) => {
  const { folder, hanse } = madeUpCheckout(t, { pinned: false, systemNode: fakeNode('26.1.0') })
  const { stdout, status } = hanse(join(folder, 'bin/hanse'), ['version'])
  assert.equal(stdout, `fake --disable-warning=ExperimentalWarning ${join(folder, 'src/cli/main.ts')} version\n`)
  assert.equal(status, 0)
})

test('bin/hanse reports the Node version that it found, with a hint, when none is new enough', (t) => {
  const old = madeUpCheckout(t, { pinned: false, systemNode: fakeNode('24.24.0') })
  const answer = old.hanse(join(old.folder, 'bin/hanse'))
  assert.equal(answer.status, 1)
  assert.match(answer.stderr, /cannot find a Node that is 26 or newer: Node found: 24\.24\.0/)
  assert.match(answer.stderr, /hint: install Node 26 or newer and put it in PATH/)
  const none = madeUpCheckout(t, { pinned: false })
  assert.match(none.hanse(join(none.folder, 'bin/hanse')).stderr, /Node found: none in PATH/)
})

test('bin/hanse names the package to install if the pinned Node lacks libatomic', {
  skip: process.platform !== 'linux',
}, (t) => {
  const { folder, hanse } = madeUpCheckout(t, { pinned: false })
  const [bin, launcher] = [join(folder, `node_modules/node-linux-${process.arch}/bin`), join(folder, 'scripts/node.sh')]
  mkdirSync(bin, { recursive: true })
  const failing = '#!/bin/sh\necho "error while loading shared libraries: libatomic.so.1" >&2; exit 127\n'
  writeFileSync(join(bin, 'node'), failing, { mode: 0o755 })
  writeFileSync(launcher, readFileSync(launcher, 'utf8').replaceAll('/usr/lib', `${folder}/lib`))
  const { status, stderr } = hanse(join(folder, 'bin/hanse'))
  assert.match(stderr, /the pinned Node needs libatomic.*\nhint: install the package "libatomic1"/)
  assert.equal(status, 1)
})

test('on a platform without a pinned Node, bin/hanse reports that the system Node must be new enough', (t) => {
  const { folder, hanse } = madeUpCheckout(t, { systemNode: fakeNode('22.0.0') })
  rmSync(join(folder, 'path/uname'))
  writeFileSync(join(folder, 'path/uname'), '#!/bin/sh\nif [ "$1" = -s ]; then echo FreeBSD; else echo arm64; fi\n', {
    mode: 0o755,
  })
  const { status, stderr } = hanse(join(folder, 'bin/hanse'))
  assert.equal(status, 1)
  assert.match(stderr, /cannot find a Node that is 26 or newer: Node found: 22\.0\.0/)
})

/** Starts a process that reports the signals it receives, under runPinnedNode() as `npm start` does. */
async function underSupervision(t: TestContext) {
  const main = `
    let signals = 0
    process.on('SIGINT', () => { signals++; setTimeout(() => { console.log('signals', signals); process.exit(5) }, 300) })
    process.on('SIGTERM', () => { console.log('terminated'); process.exit(6) })
    setInterval(() => {}, 1000)
    console.log('up', process.pid)`
  const { folder } = madeUpCheckout(t, { main })
  const starter = `import { runPinnedNode } from './scripts/processes.mjs'\nprocess.exit(await runPinnedNode(['src/cli/main.ts']))`
  writeFileSync(join(folder, 'start.mjs'), starter)
  const child = spawn(process.execPath, ['start.mjs'], { cwd: folder, stdio: ['ignore', 'pipe', 'inherit'] })
  let output = ''
  const up = new Promise<void>((resolve) => {
    child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
      output += chunk
      if (output.includes('up ')) resolve()
    })
  })
  await up
  return {
    child,
    ended: once(child, 'exit'),
    drained: once(child.stdout, 'end'),
    output: () => output.trim().split('\n').slice(1),
  }
}

test('runPinnedNode() forwards a Ctrl-C once even if it arrives twice, waits, and returns the exit code', async (t) => {
  const { child, ended, drained, output } = await underSupervision(t)
  child.kill('SIGINT')
  setTimeout(() => child.kill('SIGINT'), 50)
  const [code] = await ended
  await drained
  assert.deepEqual(output(), ['signals 1'])
  assert.equal(code, 5)
})

test('runPinnedNode() leaves no orphan when the script is killed', async (t) => {
  const { child, drained, output } = await underSupervision(t)
  child.kill('SIGKILL')
  await drained
  assert.deepEqual(output(), ['terminated'])
})
