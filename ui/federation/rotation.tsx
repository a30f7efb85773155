/**
 * The progress of `hanse federation rotate`: the current step, and the datacenters that the step is waiting for.
 */
import { HealthIcon } from '../parts/health.tsx'
import { RelativeTime } from '../parts/parts.tsx'
import { isTimeSet, type TrustRotation } from './membership.ts'

/** Shows the progress of a key, CA or credential rotation. Renders nothing if no rotation is running. */
export function RotationProgress({ rotation }: { readonly rotation: TrustRotation | null | undefined }) {
  if (!rotation || isTimeSet(rotation.FinishedAt)) return null
  const { Targets, Compromised, StartedAt, Done, WaitingFor } = rotation
  const steps = rotation.Steps ?? []
  return (
    <section aria-labelledby="rotation-heading">
      <h2 id="rotation-heading">Rotation in progress</h2>
      <div class="card rotation">
        <p>
          Replacing {Targets?.join(', ')}
          {Compromised && ' after a compromise'}, started <RelativeTime at={StartedAt} />
        </p>
        <label>
          Step {Done + 1} of {steps.length}: <code>{steps[Done]}</code>
          <progress max={steps.length} value={Done} />
        </label>
        <ul>
          {(WaitingFor ?? []).map(({ Datacenter, Reason }) => (
            <li key={`${Datacenter} ${Reason}`}>
              <HealthIcon health="warning" words={`Waiting for ${Datacenter}: ${Reason}`} />
            </li>
          ))}
        </ul>
      </div>
    </section>
  )
}
