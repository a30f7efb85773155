/**
 * Preview of the permissions that a policy, role or token would grant, with a form to test one request.
 */
import { HealthIcon } from '../parts/health.tsx'
import type { AccessCheck, AclPreview, AclRule } from './preview.ts'

/** Singular and plural labels by ACL resource. Resources without named instances have a single label. */
const RESOURCE_LABELS: Readonly<Record<string, readonly [string, string?]>> = {
  service: ['service', 'services'],
  node: ['node', 'nodes'],
  key: ['key', 'keys'],
  session: ['sessions of node', 'sessions'],
  agent: ['agent', 'agents'],
  event: ['event', 'events'],
  query: ['prepared query', 'prepared queries'],
  identity: ['identity', 'identities'],
  acl: ['tokens, policies and roles'],
  keyring: ['gossip keys'],
  operator: ['operator APIs'],
  mesh: ['the mesh'],
  peering: ['peers'],
}
const LEVELS = ['write', 'list', 'read', 'deny']

export function AclPreviewPanel(props: {
  readonly preview: AclPreview | undefined
  readonly question: AccessCheck
  readonly onCheckChange: (question: AccessCheck) => void
}) {
  const { preview, question, onCheckChange } = props
  const takesName = hasNames(question)
  const change = (changed: Partial<AccessCheck>) => onCheckChange({ ...question, ...changed })
  return (
    <section aria-labelledby="preview-heading">
      <h2 id="preview-heading">Effective permissions</h2>
      <div class="card">
        {preview?.problem === undefined ? (
          <Allowed rules={preview?.rules ?? []} byDefault={preview?.byDefault ?? ''} />
        ) : (
          <p class="soft">Fix the errors above to see the permissions.</p>
        )}
        <div class="question">
          <span>Can it</span>
          <select
            aria-label="Access level"
            value={question.Access}
            onChange={({ currentTarget }) => change({ Access: currentTarget.value })}
          >
            <option>read</option>
            <option>write</option>
            {question.Resource === 'key' && <option>list</option>}
          </select>
          <select
            aria-label="Resource type"
            value={question.Resource}
            onChange={({ currentTarget }) => {
              const Access = question.Access === 'list' ? 'read' : question.Access
              change({ Resource: currentTarget.value, Access })
            }}
          >
            {Object.entries(RESOURCE_LABELS).map(([name, [one]]) => (
              <option key={name} value={name}>
                {one}
              </option>
            ))}
          </select>
          {takesName && (
            <input
              aria-label="Resource name"
              placeholder="name"
              autocomplete="off"
              value={question.Segment}
              onInput={({ currentTarget }) => change({ Segment: currentTarget.value })}
            />
          )}
          <span role="status">
            {preview !== undefined && preview.problem === undefined && (!takesName || question.Segment !== '') && (
              <HealthIcon
                health={preview.isAllowed ? 'passing' : 'critical'}
                words={preview.isAllowed ? 'Yes' : 'No'}
              />
            )}
          </span>
        </div>
      </div>
    </section>
  )
}

function Allowed({ rules, byDefault }: { readonly rules: readonly AclRule[]; readonly byDefault: string }) {
  // Show several rules on one line if they differ only in the resource name. Likewise combine rules with an empty
  // prefix, as in "all services, nodes".
  const lines = new Map<string, AclRule[]>()
  for (const rule of rules) {
    const what = isWhole(rule) ? `~${hasNames(rule)}` : `${rule.Resource} ${rule.IsPrefix}`
    const key = [LEVELS.indexOf(rule.Access), what, intentionsOf(rule)].join()
    lines.set(key, [...(lines.get(key) ?? []), rule])
  }
  const sorted = [...lines].sort(([left], [right]) => (left < right ? -1 : 1))
  return (
    <ul class="allowed">
      {sorted.map(([key, same]) => (
        <li key={key}>
          <span class={`badge ${same[0]?.Access === 'deny' ? 'deny' : ''}`}>{same[0]?.Access}</span>
          <span>
            <Names rules={same} />
          </span>
        </li>
      ))}
      <li>
        <span class={`badge ${byDefault === 'allow' ? 'allow' : ''}`}>{byDefault || '…'}</span>
        <span class="soft">
          {rules.length === 0 ? 'everything, by the default policy' : 'everything else, by the default policy'}
        </span>
      </li>
    </ul>
  )
}

const isWhole = ({ IsPrefix, Segment }: AclRule) => IsPrefix && Segment === ''
const hasNames = ({ Resource }: { readonly Resource: string }) => RESOURCE_LABELS[Resource]?.[1] !== undefined

/**
 * Describes a service rule's `intentions` level. Empty if the rule's access level already implies that `intentions`
 * level.
 */
function intentionsOf({ Access, Intentions }: AclRule): string {
  return Intentions === '' || Intentions === (Access === 'deny' ? 'deny' : 'read') ? '' : `, intentions: ${Intentions}`
}

function Names({ rules }: { readonly rules: readonly AclRule[] }) {
  const [first] = rules
  if (first === undefined) return null
  const things = rules.map(
    ({ Resource }) => RESOURCE_LABELS[Resource]?.[1] ?? RESOURCE_LABELS[Resource]?.[0] ?? Resource,
  )
  const intentions = intentionsOf(first)
  if (isWhole(first)) return <>{`${hasNames(first) ? 'all ' : ''}${things.join(', ')}${intentions}`}</>
  const [many] = things
  return (
    <>
      {first.IsPrefix
        ? `${many} with the prefix `
        : `${rules.length === 1 ? RESOURCE_LABELS[first.Resource]?.[0] : many} `}
      {rules.map(({ Segment }, index) => (
        <span key={Segment}>
          {index > 0 && ', '}
          <code>
            <bdi>{Segment}</bdi>
          </code>
        </span>
      ))}
      {intentions}
    </>
  )
}
