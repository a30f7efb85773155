/**
 * The events of a federation that starts with the previous release. They follow the manual's upgrade and rollback.
 */
import assert from 'node:assert/strict'
import { HANSE_VERSION, NEWEST_DEFAULTS } from '#base'
import type { MeshEvent, Step } from './events.ts'
import type { Federation } from './federation.ts'
import { CONTEXTS, type Context } from './manifests.ts'
import { PREVIOUS_DEFAULTS, previousProgram, previousVersion } from './previous-release.ts'

const upgrade =
  (context: Context, flags = ''): Step =>
  ({ clusters }) =>
    clusters.sh(`hanse k8s upgrade -context ${context} ${flags}`)

const rollBack =
  (context: Context): Step =>
  ({ clusters }) => {
    const release = `--kube-context ${context} --namespace consul`
    const history: { revision: number; app_version: string }[] = JSON.parse(
      clusters.sh(`helm history consul ${release} --output json`),
    )
    const last = history.findLast(({ app_version }) => app_version === previousVersion())
    clusters.sh(`helm rollback consul ${last?.revision} ${release}`)
  }

/** The callers keep their first sidecars, and `guest` shows that a new one works as a caller too. */
const restartApplications: Step = (federation) => {
  for (const context of CONTEXTS) federation.kubectl(context, 'rollout restart deployment/echo --namespace mesh')
  federation.kubectl('dc1', 'rollout restart deployment/guest --namespace mesh')
}

const deny: Step = (_federation, _random, checkDeny) => checkDeny()

async function expectRelease({ clusters }: Federation, program: string, version: string): Promise<void> {
  for (const context of CONTEXTS) {
    const images = clusters.sh(`kubectl get pods --context ${context} --namespace consul -o jsonpath='{..image}'`)
    assert.deepEqual(new Set(images.match(/hanse:\S+/g)), new Set([`hanse:${version}`]))
    await clusters.until(`${context} is healthy`, `'${program}' k8s status -context ${context}`)
  }
}
const expectNew: Step = (federation) => expectRelease(federation, 'hanse', HANSE_VERSION)
const expectPrevious: Step = (federation) => expectRelease(federation, previousProgram(), previousVersion())

const selectDefaults = (generation: string, contexts: readonly Context[]) =>
  contexts.map((context) => upgrade(context, `-defaults ${generation}`))

/** They run in this order, because each starts from the result of the one before. */
export const PREVIOUS_RELEASE_EVENTS: Readonly<Record<string, MeshEvent>> = {
  'release-upgrade': {
    title: 'Each cluster is upgraded from the previous release, and the application restarts',
    steps: [upgrade('dc1'), deny, upgrade('dc2'), restartApplications, expectNew],
  },
  'raise-generation': {
    title: 'Each cluster selects the newest defaults, and the application restarts',
    steps: [...selectDefaults(NEWEST_DEFAULTS, CONTEXTS), restartApplications, expectNew],
  },
  'lower-generation': {
    title: 'Each cluster returns to its former defaults',
    steps: selectDefaults(PREVIOUS_DEFAULTS, CONTEXTS.toReversed()),
  },
  rollback: {
    title: 'Each cluster is rolled back to the previous release, and the application restarts',
    steps: [rollBack('dc2'), deny, rollBack('dc1'), deny, restartApplications, expectPrevious],
    // The earlier servers cannot render what a new sidecar has for HTTP. The callers' sidecars are old, and must not drain.
    expectedDrains: /\/echo-\S+ drains the filter chain (unsent_requests |\S+ local_app_\S+_(http|grpc))/,
  },
}
