/**
 * The intention check form, which tests whether one service may call another.
 */
import { useEffect, useState } from 'preact/hooks'
import { useDatacenters } from '../federation/federation.ts'
import { HealthIcon } from '../parts/health.tsx'
import { currentRoute, setQueryParameter } from '../parts/router.ts'
import { type IntentionDecision, otherCauseOf, type ServicePair, useIntentionDecisions } from './decisions.ts'
import { intentionPageUrl, intentionServiceLabel, intentionSourceLabel } from './intention.ts'
import { ServiceNameDatalist } from './intention-fields.tsx'

/** Debounce for requests while the user types. */
const DEBOUNCE_MS = 300

/**
 * Takes a source service, its datacenter and a destination, and shows whether the call is allowed and by which
 * intention. The inputs are stored in the URL.
 */
export function IntentionCheck({ datacenter }: { readonly datacenter: string }) {
  const { query } = currentRoute.value
  const [source, destination] = [query.get('from') ?? '', query.get('to') ?? '']
  const sourceDatacenter = query.get('of') || datacenter
  const datacenters = [...new Set([...useDatacenters(), sourceDatacenter])]
  const [settled, setSettled] = useState({ source, destination })
  const [isUsed, setUsed] = useState(false)
  useEffect(() => {
    const timer = setTimeout(() => setSettled({ source, destination }), DEBOUNCE_MS)
    return () => clearTimeout(timer)
  }, [source, destination])
  const isWhole = settled.source !== '' && settled.destination !== ''
  const pair: ServicePair = { ...settled, sourceDatacenter }
  const decide = useIntentionDecisions(datacenter, isWhole ? [pair] : [])
  const isSettled = settled.source === source && settled.destination === destination
  const field = (word: string, name: string, label: string, value: string) => (
    <span class="part">
      <span>{word}</span>
      <input
        aria-label={label}
        placeholder="service"
        list="services"
        autocomplete="off"
        spellcheck={false}
        value={value}
        onInput={({ currentTarget }) => setQueryParameter(name, currentTarget.value.trim())}
      />
    </span>
  )
  return (
    <div class="card">
      <div class="question" onFocusIn={() => setUsed(true)} onFocusOut={() => setUsed(false)}>
        {field('Can', 'from', 'Source service', source)}
        {datacenters.length > 1 && (
          <>
            <span>in</span>
            <select
              aria-label="Source datacenter"
              value={sourceDatacenter}
              onChange={({ currentTarget }) => setQueryParameter('of', currentTarget.value)}
            >
              {datacenters.map((name) => (
                <option key={name} value={name}>
                  {name}
                </option>
              ))}
            </select>
          </>
        )}
        {field('call', 'to', 'Destination service', destination)}
        <span role="status">{isWhole && isSettled && <Verdict datacenter={datacenter} decision={decide(pair)} />}</span>
      </div>
      {isUsed && <ServiceNameDatalist />}
    </div>
  )
}

function Verdict({ datacenter, decision }: { readonly datacenter: string; readonly decision: IntentionDecision }) {
  const { verdict, intention } = decision
  if (verdict === 'asking') return null
  if (verdict === 'unknown') return <HealthIcon health="unknown" words="Unknown: requires intentions:read" />
  const by =
    intention === undefined || decision.isOverruled ? (
      otherCauseOf(decision)
    ) : (
      <a href={intentionPageUrl(datacenter, intention)}>
        <bdi>{intentionSourceLabel(intention)}</bdi> → <bdi>{intentionServiceLabel(intention.DestinationName)}</bdi>
      </a>
    )
  if (verdict === 'per request') return <HealthIcon health="unknown" words={<>Depends on the request (L7): {by}</>} />
  const isAllowed = verdict === 'allowed'
  return (
    <HealthIcon
      health={isAllowed ? 'passing' : 'critical'}
      words={
        <>
          {isAllowed ? 'Yes' : 'No'}, {by}
        </>
      }
    />
  )
}
