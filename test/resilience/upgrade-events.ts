/**
 * The events of a federation that starts with the previous release. They follow the manual's upgrade and rollback.
 */
import { HANSE_VERSION } from '#base'
import { previousProgram, previousVersion, rollBack, untilRunning } from '../kube/previous-release.ts'
import { CONTEXTS, type Context } from './manifests.ts'
import type { MeshEvent, Step } from './mesh-event.ts'

const upgrade =
  (context: Context): Step =>
  ({ clusters }) =>
    clusters.sh(`hanse k8s upgrade -context ${context}`)

const returnToPrevious =
  (context: Context): Step =>
  ({ clusters }) =>
    rollBack(clusters, context)

/** The callers keep their first sidecars, and `guest` shows that a new one works as a caller too. */
const restartApplications: Step = (federation) => {
  for (const context of CONTEXTS) federation.kubectl(context, 'rollout restart deployment/echo --namespace mesh')
  federation.kubectl('dc1', 'rollout restart deployment/guest --namespace mesh')
}

const deny: Step = (_federation, _random, checkDeny) => checkDeny()

const expectNew: Step = ({ clusters }) => untilRunning(clusters, 'hanse', HANSE_VERSION)
const expectPrevious: Step = ({ clusters }) => untilRunning(clusters, previousProgram(), previousVersion())

/** They run in this order, because each starts from the result of the one before. */
export const PREVIOUS_RELEASE_EVENTS: Readonly<Record<string, MeshEvent>> = {
  'release-upgrade': {
    title: 'Each cluster is upgraded from the previous release, and the application restarts',
    steps: [upgrade('dc1'), deny, upgrade('dc2'), restartApplications, expectNew],
  },
  rollback: {
    title: 'Each cluster is rolled back to the previous release, and the application restarts',
    steps: [returnToPrevious('dc2'), deny, returnToPrevious('dc1'), deny, restartApplications, expectPrevious],
  },
}
