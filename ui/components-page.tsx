/**
 * A gallery of all UI components on one page, for UI development and tests.
 */
import { useState } from 'preact/hooks'
import {
  EXAMPLE_CALLS,
  EXAMPLE_COORDINATES,
  EXAMPLE_DISCOVERY_CHAIN,
  EXAMPLE_FAILURES,
  EXAMPLE_LONG_NAME,
  exampleTargetHealth,
} from './examples.ts'
import { RoundTripChart } from './nodes/round-trips.tsx'
import { CodeBlock, CodeField } from './parts/code-field.tsx'
import { Dialog } from './parts/dialog.tsx'
import { HEALTH_LABELS, type Health, HealthCheckList, HealthIcon } from './parts/health.tsx'
import { ManagedByKubernetesNotice } from './parts/kubernetes.tsx'
import { MultiSelect } from './parts/multi-select.tsx'
import { CopyableText, DefinitionList, Notice, Page, QueryResultView, RelativeTime } from './parts/parts.tsx'
import { MissingPermissionBanner } from './parts/permissions.tsx'
import { RowList } from './parts/rows.tsx'
import { RequestError } from './server/request.ts'
import { DiscoveryChainDiagram } from './services/routing.tsx'
import { ExternalSourceBadge, InMeshBadge } from './services/service-badges.tsx'
import { TopologyDiagram } from './services/topology.tsx'

const COLOURS = ['ground', 'paper', 'line', 'edge', 'soft', 'ink', 'accent', 'good', 'warn', 'bad']
const HEALTHS = Object.keys(HEALTH_LABELS) as readonly Health[]

/** Shows every component in each of its states, without any API requests. */
export function ComponentGalleryPage({ datacenter }: { readonly datacenter: string }) {
  return (
    <Page title="Components" datacenter={datacenter}>
      <Words />
      <Controls />
      <section>
        <h2>Lists</h2>
        <RowList label="Rows" items={['web', EXAMPLE_LONG_NAME]} keyOf={(name) => name}>
          {(name) => (
            <a href="#page">
              <HealthIcon health={name === EXAMPLE_LONG_NAME ? 'critical' : 'passing'} />
              <bdi class="name">{name}</bdi>
              <span class="notes soft">{name === EXAMPLE_LONG_NAME ? EXAMPLE_LONG_NAME : 'v1 · public'}</span>
              <span class="count">3 instances</span>
            </a>
          )}
        </RowList>
        <HealthCheckList
          checks={HEALTHS.slice(0, 3).map((Status) => ({
            CheckID: Status,
            Name: `A check that is ${Status}`,
            Status,
            Output: 'HTTP GET http://10.0.0.1/health: 200 OK',
            Notes: '',
            Type: 'http',
            ServiceName: 'web',
          }))}
        />
      </section>
      <section>
        <h2>Diagrams</h2>
        <TopologyDiagram datacenter="dc1" service="web" health="passing" {...EXAMPLE_CALLS} />
        <DiscoveryChainDiagram datacenter="dc1" chain={EXAMPLE_DISCOVERY_CHAIN} reachOf={exampleTargetHealth} />
        <RoundTripChart datacenter="dc1" node="a" all={EXAMPLE_COORDINATES} />
      </section>
      <Texts />
      <LoadStates />
    </Page>
  )
}

function Words() {
  return (
    <section>
      <h2>Colours and text</h2>
      <ul class="swatches">
        {COLOURS.map((name) => (
          <li key={name}>
            <span style={{ background: `var(--${name})` }} />
            {name}
          </li>
        ))}
      </ul>
      <p>
        Text, <span class="soft">secondary text</span>, <span class="wrong">error text</span>,{' '}
        <span class="doubtful">warning text</span>, <a href="#page">skip to content</a>, <code>hanse members</code>
      </p>
      <p class="summary">
        {HEALTHS.map((health) => (
          <HealthIcon key={health} health={health} words={HEALTH_LABELS[health]} />
        ))}
        <ExternalSourceBadge source="kubernetes" hasWords />
        <InMeshBadge hasWords />
      </p>
      <p class="tags">
        <span class="badge">Primary</span>
        <span class="badge allow">allowed</span>
        <span class="badge deny">denied</span>
        <ExternalSourceBadge source="nomad" />
        <span class="badge">{EXAMPLE_LONG_NAME}</span>
      </p>
      <DefinitionList
        rows={[
          ['Address', <CopyableText key="address" text="10.0.0.1:8080" />],
          ['Changed', <RelativeTime key="changed" at="2026-01-01T12:00:00Z" />],
          ['A long value', EXAMPLE_LONG_NAME],
        ]}
      />
    </section>
  )
}

function Controls() {
  const [isOpen, setOpen] = useState(false)
  const refuse = async () => {
    throw new Error('This is an example: nothing was deleted')
  }
  return (
    <section>
      <h2>Buttons, fields and dialogs</h2>
      <p class="tags">
        <button type="button">Plain</button>
        <button type="button" class="main">
          Main
        </button>
        <button type="button" class="danger" onClick={() => setOpen(true)}>
          Dangerous
        </button>
        <button type="button" class="small">
          Small
        </button>
        <button type="button" disabled>
          Disabled
        </button>
      </p>
      <form class="card" onSubmit={(event) => event.preventDefault()}>
        <label>
          A field
          <input placeholder="Placeholder" />
        </label>
        <label class="switch">
          <input type="checkbox" defaultChecked /> A switch
        </label>
        <fieldset class="choices">
          <legend>A choice</legend>
          <label>
            <input type="radio" name="example" defaultChecked /> One
          </label>
          <label>
            <input type="radio" name="example" /> Other
          </label>
        </fieldset>
      </form>
      {isOpen && (
        <Dialog title="Delete this?" confirmLabel="Delete" isDangerous onDone={refuse} onClose={() => setOpen(false)}>
          <p>This text explains what will be lost.</p>
        </Dialog>
      )}
    </section>
  )
}

function Texts() {
  const [text, setText] = useState('{\n  "Name": "web",\n  "Port": 8080,\n}')
  const [values, setValues] = useState<readonly string[]>(['dc1', EXAMPLE_LONG_NAME])
  return (
    <section>
      <h2>Editors and pickers</h2>
      <CodeField label="A JSON document" text={text} language="json" onInput={setText} />
      <CodeBlock text={'service_prefix "" {\n  policy = "read" # of all\n}'} language="hcl" />
      <MultiSelect
        label="Multiple selection"
        addLabel="Add a datacenter"
        values={values}
        options={new Map(['dc1', 'dc2', EXAMPLE_LONG_NAME].map((name) => [name, name]))}
        onChange={setValues}
      />
      <MissingPermissionBanner right="key:write" on="app/colour" />
      <ManagedByKubernetesNotice
        undone={{
          Reason: 'service-resolver/shop_web comes from the ServiceResolver shop/web in cluster "dc1"',
          Owner: 'dc1',
          Command: 'kubectl edit serviceresolver --namespace shop web',
          IsConfirmed: true,
        }}
      />
    </section>
  )
}

function LoadStates() {
  return (
    <section>
      <h2>Loading, empty and error states</h2>
      <QueryResultView live={{}} needs="node:read">
        {() => null}
      </QueryResultView>
      <Notice title="Nothing here yet">
        <p>This text explains how to get started.</p>
      </Notice>
      {EXAMPLE_FAILURES.map(([status, message]) => (
        <QueryResultView key={status} live={{ error: new RequestError(status, message) }} needs="node:read">
          {() => null}
        </QueryResultView>
      ))}
      <QueryResultView
        live={{ value: 'web', error: new RequestError(0, 'The server is not responding') }}
        needs="node:read"
      >
        {(value) => <p>{value}</p>}
      </QueryResultView>
      <p class="banner critical" role="alert">
        An error that affects every page.
      </p>
    </section>
  )
}
