/**
 * Rotates the mesh's root CA, which also replaces every intermediate and leaf. The CA does the work
 * (ca/primary-staging.ts). The steps here trigger each stage, and use the members' reports to detect its completion.
 */
import { activeFederationMembers, type CADriver, withIssuerBindingEnabled } from '#ca'
import type { BlockingDatacenter } from '#codec'
import { membersFailingCheck, type ServerReportCheck } from '../blocking-datacenters.ts'
import type { RotationStepContext, StagedRotation } from '../staged-rotation.ts'
import type { TrustCore } from '../trust-core.ts'
import {
  appendLaggingProxies,
  checkIssuersAreCurrent,
  requireCertsChainToRoots,
  requireCompleteProxyReport,
  requireRootTrusted,
  trustCapableMembersFailingCheck,
} from './usage.ts'

const BLOCKERS = {
  starting: 'the CA has not created the new root yet',
  'needs files':
    'the files "connect.ca_cert_file" and "connect.ca_key_file" do not hold a usable CA with a new key yet',
  'needs Vault': "Vault's mount does not hold a usable root with a new key yet",
  'needs room':
    'too many old roots may still be in use: wait until one expires, or evict the datacenters that are gone',
}

const SUPPLIED_ROOTS = {
  files: {
    place: 'loaded from files',
    replace: 'replace the files',
    rekey: 'update those files with a CA that has a new key',
  },
  vault: {
    place: 'in Vault',
    replace: 'give the mount a new root, or change "root_pki_path"',
    rekey: 'give the mount a root with a new key, or change "root_pki_path"',
  },
}

export function meshRootRotation(core: TrustCore, ca: CADriver): StagedRotation {
  const own = (Reason: string): readonly BlockingDatacenter[] => [{ Datacenter: core.datacenter, Reason }]
  // Normally, skip members that send no reports: the cross-signed certificate lets them verify the new root. A
  // compromised root must not cross-sign, so in that case wait for all members.
  const waits = ({ compromised }: RotationStepContext, check: ServerReportCheck) =>
    (compromised ? membersFailingCheck : trustCapableMembersFailingCheck)(core.view, check)

  async function advance(
    step: 'distribute' | 'activate' | 'retire',
    run: RotationStepContext,
  ): Promise<readonly BlockingDatacenter[]> {
    if (core.requireRecord().IssuerBinding === '') await core.update(withIssuerBindingEnabled)
    const progress = await ca.rotate({ step, id: run.id, compromised: run.compromised })
    if (!('rootId' in progress)) return own(BLOCKERS[progress.kind])
    if (progress.kind === 'staged') {
      const distrusting = waits(run, requireRootTrusted(progress.rootId))
      if (step === 'distribute' || distrusting.length > 0) return distrusting
      return own(
        'the new root is not active yet: datacenters that do not report their progress are given time to fetch the root first',
      )
    }
    if (step === 'distribute') return []
    if (step === 'activate' && ca.rootSource && !run.compromised) return waits(run, checkIssuersAreCurrent)
    if (step === 'activate')
      return waits(run, requireCertsChainToRoots(ca.ca.roots.filter(({ ID }) => ID === progress.rootId)))
    return run.compromised ? waits(run, hasDropped(core.requireRecord().DroppedRoots ?? [])) : []
  }

  return {
    outlook: ({ compromised }) => ({
      preventedBy: compromised ? core.unsupportedMembers() : [],
      revokes: compromised ? ["the mesh's old roots, and every intermediate and leaf certificate under them"] : [],
      needsOperator: compromised && ca.rootSource !== undefined,
      remaining: remainingSteps(core, ca, compromised),
    }),
    distribute: (run) => advance('distribute', run),
    activate: (run) => advance('activate', run),
    retire: (run) => advance('retire', run),
  }
}

function hasDropped(rootIds: readonly string[]): ServerReportCheck {
  return requireCompleteProxyReport((server) => {
    const { TrustedRoots, Lagging } = server.Proxies
    const isDone = !Lagging?.length && !TrustedRoots?.some((id) => rootIds.includes(id))
    return isDone ? undefined : appendLaggingProxies('or one of its proxies still trusts an old root', server)
  })
}

function remainingSteps(core: TrustCore, ca: CADriver, compromised: boolean): readonly string[] {
  const supplied = ca.rootSource && SUPPLIED_ROOTS[ca.rootSource]
  if (supplied && !compromised) {
    return [
      `The mesh root CA is ${supplied.place}, so only the intermediate CAs are rotated. To rotate the root, ${supplied.replace}.`,
    ]
  }
  const steps: string[] = []
  if (supplied)
    steps.push(`The mesh root CA is ${supplied.place}, so the rotation completes only after you ${supplied.rekey}.`)
  if (!compromised)
    return [...steps, 'The old mesh root stays trusted for twice the leaf certificate lifetime (LeafCertTTL).']
  if (supplied) steps.push('Revoke the old mesh CA in your PKI.')
  const gone = activeFederationMembers(core.record()).filter(({ Lost, Absent }) => Lost || Absent)
  return [
    ...steps,
    ...gone.map(
      ({ Datacenter }) =>
        `The service certificates of "${Datacenter}" are rejected until the servers of that datacenter are back online.`,
    ),
  ]
}
