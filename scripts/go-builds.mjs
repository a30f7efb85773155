/**
 * Builds test tools from Go modules pinned in go.sum, and caches the binaries in a git-ignored directory of the
 * checkout instead of installing them.
 */
import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { capture, root } from './processes.mjs'

/** The harness builds etcd with the same flags, so that Go compiles its standard library once for both. */
const OPTIMIZED = ['-gcflags', 'all=-dwarf=false']
/** Halves the build time of a program that imports the Kubernetes client. */
export const UNOPTIMIZED = ['-gcflags', 'all=-N -l -dwarf=false']

/** The newest etcd. The first build takes 100 seconds of CPU, later builds one second. */
export const NEWEST_ETCD = { from: 'test/etcd/newest', package: 'go.etcd.io/etcd/server/v3', variable: 'HANSE_ETCD' }
const olderEtcd = (from, variable) => ({ ...NEWEST_ETCD, from, variable, onlyFor: 'test/etcd/upgrade.test.ts' })
/** The versions that a volume passes through on its way to the newest etcd. */
export const OLDER_ETCDS = {
  'the etcd of earlier images': olderEtcd('test/harness/src/etcd-3.5.21', 'HANSE_ETCD_RELEASED'),
  "the image's etcd": olderEtcd('test/harness/src/etcd', 'HANSE_ETCD_IMAGE'),
  'etcd 3.6': olderEtcd('test/etcd/3.6', 'HANSE_ETCD_3_6'),
}
/** The Porcupine linearizability checker. */
export const PORCUPINE = { from: 'test/etcd/porcupine', package: '.', variable: 'HANSE_PORCUPINE' }
/** gRPC's interop test cases and net/http, as clients and servers. */
export const GO_PEER = { from: 'test/compat/fidelity/go', package: '.', variable: 'HANSE_GO_PEER' }
/** cert-manager's controllers. The first build takes several minutes, so it waits until the file `onlyFor` runs. */
export const CERT_MANAGER = {
  from: 'test/kube/cert-manager',
  package: '.',
  command: ['build', ...UNOPTIMIZED],
  variable: 'HANSE_CERT_MANAGER',
  onlyFor: 'test/kube/trust-guide.test.ts',
}
/** Flagger's controller, which takes as long to build. */
export const FLAGGER = {
  from: 'test/kube/flagger',
  package: 'github.com/fluxcd/flagger/cmd/flagger',
  command: ['build', ...UNOPTIMIZED],
  variable: 'HANSE_FLAGGER',
  onlyFor: 'test/kube/manual-automated-canary.test.ts',
}
/** The newest kube-apiserver, which takes longer still. conda-forge has only older ones. */
export const NEWEST_API_SERVER = {
  from: 'test/kube/newest-api-server',
  package: 'k8s.io/kubernetes/cmd/kube-apiserver',
  command: ['build', ...UNOPTIMIZED],
  variable: 'HANSE_NEWEST_API_SERVER',
  onlyFor: 'test/kube/newest-kubernetes.test.ts',
}
/** The newest Helm of a major version. The other tests use the harness's Helm 3, which needs no build. */
export const newestHelm = (major) => ({
  from: 'test/kube/helm',
  package: `helm.sh/helm/v${major}/cmd/helm`,
  command: ['build', ...UNOPTIMIZED],
  variable: `HANSE_HELM${major}`,
  onlyFor: 'test/kube/helm-versions.test.ts',
})

/** Prevents Go from downloading another toolchain or modifying go.mod and go.sum. */
const ENVIRONMENT = ['CGO_ENABLED=0', 'GOFLAGS=-mod=readonly', 'GOTOOLCHAIN=local']

/**
 * Builds a program, unless a binary for the same module contents is cached.
 *
 * @param {string} program - display name
 * @param {{ from: string, package: string, command?: string[] }} build - the module directory, the package to build,
 *   and the arguments of `go` that build it
 * @param {(line: string) => void} say
 * @returns {Promise<{ path: string, problem?: string, hint: string }>} `problem` is set on failure
 */
export async function installBuild(program, { from, package: built, command = ['build', ...OPTIMIZED] }, say) {
  const folder = join(root, from)
  const hash = createHash('sha256').update([...command, built].join())
  const files = readdirSync(folder, { recursive: true }).filter((file) => /\.(go|mod|sum)$/.test(file))
  for (const file of files.sort()) hash.update(readFileSync(join(folder, file)))
  const installed = join(root, '.hanse', 'go', hash.digest('hex').slice(0, 16))
  const hint = `check that "go -C ${from} mod download" works, and that "go version" is at least the version in its go.mod`
  if (!existsSync(installed)) {
    say(`Building ${program} from the Go module in ${from}`)
    const args = ['-C', folder, ...command, '-trimpath', '-ldflags', '-s -w', '-o', installed, built]
    const result = await capture('env', [...ENVIRONMENT, 'go', ...args])
    if (result.code !== 0 || !existsSync(installed)) {
      return { path: installed, problem: `go exited with code ${result.code}: ${result.output.trim()}`, hint }
    }
  }
  return { path: installed, hint }
}
