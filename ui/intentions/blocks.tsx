/**
 * The blocks that a datacenter enforces. Only a command sets or lifts one.
 */
import { useState } from 'preact/hooks'
import { CopyableText } from '../parts/parts.tsx'
import { shellWord } from '../parts/shell.ts'
import { useLiveQuery } from '../server/live.ts'
import { apiPath } from '../server/request.ts'
import type { IntentionBlock } from '../server/responses.ts'
import { intentionServiceLabel, intentionSourceLabel } from './intention.ts'

/** More would push the intentions off the screen. */
const INITIAL_BLOCK_COUNT = 10

function unblockCommand({ SourceName, SourceDatacenter, DestinationName, Local }: IntentionBlock, datacenter: string) {
  const words = [
    ...(Local ? ['-local', '-datacenter', datacenter] : []),
    ...(SourceDatacenter ? ['-source-datacenter', SourceDatacenter] : []),
    SourceName,
    DestinationName,
  ]
  return `hanse intention unblock ${words.map(shellWord).join(' ')}`
}

/** Shows nothing without blocks, as for Consul. It polls, because the page's main query needs the connection. */
export function Blocks({ datacenter }: { readonly datacenter: string }) {
  const path = apiPath(datacenter, '/v1/connect/intentions/blocks')
  const blocks = useLiveQuery<readonly IntentionBlock[]>(path, { polls: true }).value ?? []
  const [isAll, setAll] = useState(false)
  if (blocks.length === 0) return null
  const shown = isAll ? blocks : blocks.slice(0, INITIAL_BLOCK_COUNT)
  return (
    <section class="banner" aria-label="Blocks">
      <p>These blocks outrank every intention. Each command lifts one.</p>
      {shown.map((block) => (
        <div key={unblockCommand(block, datacenter)}>
          <p>
            <strong>Blocked{block.Local && ` in ${datacenter} only`}:</strong> <bdi>{intentionSourceLabel(block)}</bdi>{' '}
            → <bdi>{intentionServiceLabel(block.DestinationName)}</bdi>{' '}
            {block.Description && <bdi class="soft">{block.Description}</bdi>}
          </p>
          <CopyableText text={unblockCommand(block, datacenter)} />
        </div>
      ))}
      {blocks.length > shown.length && (
        <button type="button" onClick={() => setAll(true)}>
          Show {blocks.length - shown.length} more
        </button>
      )}
    </section>
  )
}
