/**
 * The rotation target `local-ca`. The primary only paces it: each datacenter creates its own CA, whose key never leaves
 * it (agent/local-ca/reconciler.ts).
 */
import type { LocalCaStep } from '#ca'
import type { TrustRotation } from '#codec'
import { membersToWaitFor } from '../blocking-datacenters.ts'
import type { RotationStep, StagedRotation } from '../staged-rotation.ts'
import type { TrustCore } from '../trust-core.ts'
import { nextRotationStep } from './rotation-record.ts'

/**
 * Whether a server can start its datacenter's rotation. `clients`: some client agent cannot follow it.
 * `unsafe`: the same, and a Kubernetes controller would replace the CA anyway.
 */
export type LocalCaAbility = 'able' | 'no-key' | 'clients' | 'unsafe'

/** Returns a rotation's current step, if it belongs to this target. */
export function localCaStepOf(rotation: TrustRotation | null | undefined): LocalCaStep | undefined {
  const step = rotation && nextRotationStep(rotation)
  if (step?.target !== 'local-ca' || step.stage === undefined) return undefined
  return { id: step.materialId, stage: step.stage, compromised: rotation?.Compromised === true }
}

/** Returns the text by which a server reports that it has applied a step. */
export const localCaStepName = ({ id, stage }: Pick<LocalCaStep, 'id' | 'stage'>): string => `${id}/${stage}`

/** Creates the target. */
export function localCaRotation(core: TrustCore): StagedRotation {
  const has = (datacenter: string, ability: LocalCaAbility | '') =>
    core.reportOf(datacenter)?.Servers?.some(({ LocalCA }) => LocalCA === ability) === true
  const step =
    (stage: LocalCaStep['stage']): RotationStep =>
    async ({ id }) =>
      core.waitingFor(({ LocalCA, LocalCAStep, LocalCAAgents }, { Datacenter }) => {
        const isSkipped = LocalCA !== '' && !has(Datacenter, 'able') && !has(Datacenter, 'unsafe')
        if (isSkipped || LocalCAStep === localCaStepName({ id, stage })) return undefined
        return LocalCAAgents
          ? `waits for ${LocalCAAgents}`
          : 'has not applied this step yet (on Kubernetes, the controller first updates the Secrets)'
      })
  const outlook: StagedRotation['outlook'] = ({ compromised }) => {
    const members = membersToWaitFor(core.record()).map(({ Datacenter }) => Datacenter)
    const { able = [], skipped = [] } = Object.groupBy(members, (name) => (has(name, 'able') ? 'able' : 'skipped'))
    const agentsOf = (name: string) =>
      core.reportOf(name)?.Servers?.find(({ LocalCAAgents }) => LocalCAAgents)?.LocalCAAgents ?? 'its client agents'
    const whyNot = (name: string) =>
      has(name, 'clients') || has(name, 'unsafe')
        ? `the new CA would not reach ${agentsOf(name)}; see "The local CA" in docs/reference/rotation.md`
        : 'it lacks the key of its CA, or the CA belongs to your own PKI'
    return {
      preventedBy: [
        ...core.unsupportedMembers(),
        ...members
          .filter((name) => has(name, ''))
          .map((Datacenter) => ({ Datacenter, Reason: 'a server is starting' })),
        ...skipped
          .filter((name) => able.length === 0 || has(name, 'unsafe'))
          .map((Datacenter) => ({ Datacenter, Reason: whyNot(Datacenter) })),
      ],
      revokes: able.map(
        (name) => `the CA in the tls settings of ${name}${compromised ? ', and the client certificates from it' : ''}`,
      ),
      remaining: [
        ...skipped.map((name) => `The local CA of ${name} was not replaced: ${whyNot(name)}.`),
        `Clients and running proxies still trust the old local CA, and new servers need the new one.${compromised ? ' Also replace the ca_file of every client agent on machines.' : ''} See "The local CA" in docs/reference/rotation.md.`,
      ],
    }
  }
  return { outlook, distribute: step('distribute'), activate: step('activate'), retire: step('retire') }
}
