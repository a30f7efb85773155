/**
 * Basic components for all pages: the page layout, loading, empty and error states, and small formatting helpers.
 */
import type { ComponentChildren } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { reactiveNowMs } from '../server/clock.ts'
import { serverInfo } from '../server/facts.ts'
import type { LiveQueryState } from '../server/live.ts'
import { currentAclToken } from '../server/request.ts'
import { isLoginOpen } from './login.tsx'

export interface PageProps {
  readonly title: string
  readonly datacenter: string
  /** Whether the title is an object's name. Such a title gets a copy button. */
  readonly isName?: boolean
  /** Action buttons next to the title. */
  readonly actions?: ComponentChildren
  /** Breadcrumbs above the title. */
  readonly above?: ComponentChildren
  readonly children: ComponentChildren
}

/** A page with its heading, which also sets the document title. */
export function Page({ title, datacenter, isName = false, actions, above, children }: PageProps) {
  useEffect(() => {
    document.title = `${title} · ${datacenter} · Hanse`
  }, [title, datacenter])
  return (
    <>
      {above !== undefined && <nav aria-label="Breadcrumb">{above}</nav>}
      <header class="title">
        <h1 tabIndex={-1}>
          <bdi>{title}</bdi>
        </h1>
        {isName && <CopyButton text={title} />}
        {actions}
      </header>
      {children}
    </>
  )
}

/** A placeholder message for empty and error states. */
export function Notice({ title, children }: { readonly title: string; readonly children?: ComponentChildren }) {
  return (
    <div class="notice">
      <h2>{title}</h2>
      {children}
    </div>
  )
}

export interface QueryResultViewProps<T> {
  readonly live: LiveQueryState<T>
  /** The required ACL permission, e.g. "service:read". */
  readonly needs: string
  /**
   * The ACL permission needed to see unfiltered results, if it differs from `needs`. It is named in the notice about
   * filtered results. Pass an empty string if child components show that notice themselves.
   */
  readonly needsForAll?: string
  readonly isEmpty?: (value: T) => boolean
  /** Shown when the result is empty. */
  readonly empty?: ComponentChildren
  readonly children: (value: T) => ComponentChildren
}

/** Renders a query result, or its loading, empty, permission denied or error state. */
export function QueryResultView<T>({
  live,
  needs,
  needsForAll = permissionsIn(needs),
  isEmpty,
  empty,
  children,
}: QueryResultViewProps<T>) {
  const { value, error, isPartial } = live
  if (value === undefined) return error === undefined ? <Loading /> : <Failure error={error} needs={needs} />
  if (error?.status === 403) return <Failure error={error} needs={needs} />
  const isNothing = isEmpty?.(value) === true
  if (isNothing && isPartial) return <NotPermitted needs={needs} />
  return (
    <>
      {error !== undefined && (
        <p class="banner warning" role="alert">
          This data may be stale. Failed to refresh it: {error.message}
        </p>
      )}
      {isNothing ? empty : children(value)}
      {!isNothing && isPartial && currentAclToken.value !== '' && needsForAll !== '' && (
        <p class="soft">
          Some results may be hidden. To see them all, your token needs <PermissionText text={needsForAll} /> on all
          names.
        </p>
      )}
    </>
  )
}

/** The placeholder for a result that has not arrived yet. */
export function Loading() {
  return (
    <div class="loading" role="status">
      <span class="unseen">Loading</span>
    </div>
  )
}

function Failure({ error, needs }: { readonly error: { status: number; message: string }; readonly needs: string }) {
  if (error.status === 403 && NEEDS_OTHER_SERVERS.test(error.message)) return <AskDirectly message={error.message} />
  if (error.status === 403) return <NotPermitted needs={needs} message={error.message} />
  return (
    <Notice title={error.status === 404 ? 'Not found' : 'Failed to load'}>
      <p class="said">{error.message}</p>
      {error.status !== 404 && <p>Retrying automatically.</p>}
      {error.status >= 500 && (
        <p>
          <a href={`/ui/${encodeURIComponent(serverInfo.datacenter)}/federation`}>Check the federation for problems</a>
        </p>
      )}
    </Notice>
  )
}

/** The server's errors for a request that another datacenter refuses whatever the token's policies say. */
const NEEDS_OTHER_SERVERS = /joined by invitation, so its servers may not call|this token is local to/

function AskDirectly({ message }: { readonly message: string }) {
  return (
    <Notice title="This page needs that datacenter’s own UI">
      <p>
        The servers of <bdi>{serverInfo.datacenter}</bdi> cannot read this for you. Open the UI of the datacenter that
        has the data, and log in there.
      </p>
      <p class="said soft">{message}</p>
    </Notice>
  )
}

/** Shows which permission is missing, and offers to log in. */
function NotPermitted({ needs, message }: { readonly needs: string; readonly message?: string }) {
  // The server's error for an expired or deleted token.
  const isGone = message?.includes('ACL not found') === true
  return (
    <Notice title={isGone ? 'Your token is no longer valid' : 'Permission denied'}>
      {isGone ? (
        <p>It has expired or has been deleted.</p>
      ) : (
        <p>
          {currentAclToken.value === '' ? 'You need a token to see this.' : 'Your token does not allow this.'} It
          requires <PermissionText text={needs} />.
        </p>
      )}
      {message !== undefined && <p class="said soft">{message}</p>}
      <button type="button" class="main" onClick={() => (isLoginOpen.value = true)}>
        Log in{currentAclToken.value === '' ? '' : ' with another token'}
      </button>
    </Notice>
  )
}

const PERMISSION_PATTERN = /\b([a-z]+:[a-z]+)\b/

/** Strips the resource names from a permission text, leaving e.g. "service:read and node:read". */
function permissionsIn(needs: string): string {
  return needs
    .split(PERMISSION_PATTERN)
    .filter((_, at) => at % 2 === 1)
    .join(' and ')
}

/** Renders a permission text with the permissions formatted as code. */
function PermissionText({ text }: { readonly text: string }) {
  const parts = text.split(PERMISSION_PATTERN)
  return <bdi>{parts.map((part, at) => (at % 2 === 1 ? <code key={part}>{part}</code> : part))}</bdi>
}

const COPIED = 'Copied'

/** A copy-to-clipboard button. Hidden outside secure contexts, where the clipboard API is unavailable. */
export function CopyButton({ text }: { readonly text: string }) {
  const [feedback, setFeedback] = useState('')
  const copy = async () => {
    const done = await navigator.clipboard.writeText(text).then(
      () => COPIED,
      () => 'Your browser does not allow copying',
    )
    setFeedback(done)
    setTimeout(() => setFeedback(''), 2_000)
  }
  if (!isSecureContext) return null
  const shape = feedback === COPIED ? 'M3 8.5 6.5 12 13 4.5' : 'M4 4l8 8M12 4l-8 8'
  return (
    <button type="button" class="copy" onClick={copy} aria-label={`Copy ${text}`} title={feedback || 'Copy'}>
      <svg viewBox="0 0 16 16" aria-hidden="true">
        <path d={feedback === '' ? 'M5.5 5.5h8v8h-8zM10.5 5.5v-3h-8v8h3' : shape} />
      </svg>
      {feedback !== '' && (
        <span class="unseen" role="status">
          {feedback}
        </span>
      )}
    </button>
  )
}

/** A text with a copy button. */
export function CopyableText({ text }: { readonly text: string }) {
  return (
    <span class="copyable">
      <code>{text}</code>
      <CopyButton text={text} />
    </span>
  )
}

/** A count with its pluralized noun: "1 node", "2 nodes". */
export function pluralize(count: number, one: string, many = `${one}s`): string {
  return count === 1 ? `1 ${one}` : `${count} ${many}`
}

/** A count out of a total: "2 of 5 nodes". */
export function formatCountOfTotal(shown: number, all: number, one: string, many?: string): string {
  return shown === all ? pluralize(all, one, many) : `${shown} of ${pluralize(all, one, many)}`
}

/** A definition list that omits rows with empty values. */
export function DefinitionList({ rows }: { readonly rows: readonly (readonly [string, ComponentChildren])[] }) {
  return (
    <dl class="facts">
      {rows
        .filter(([, value]) => value !== '')
        .map(([name, value]) => (
          <div key={name}>
            <dt>
              <bdi>{name}</bdi>
            </dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  )
}

const UNITS = [
  ['year', 31_536_000],
  ['month', 2_592_000],
  ['day', 86_400],
  ['hour', 3_600],
  ['minute', 60],
  ['second', 1],
] as const
const relative = new Intl.RelativeTimeFormat('en', { numeric: 'auto' })

/**
 * Formats a time in the user's time zone, to the second.
 * @param at - RFC 3339
 */
export function formatExactTime(at: string): string {
  return new Date(at).toLocaleString(undefined, { dateStyle: 'full', timeStyle: 'long' })
}

/** Converts a duration to a count of its largest whole unit; negative for the past. */
export function toLargestTimeUnit(ms: number): readonly [number, (typeof UNITS)[number][0]] {
  const seconds = Math.round(ms / 1_000)
  const [unit, size] = UNITS.find(([, each]) => Math.abs(seconds) >= each) ?? ['second', 1]
  return [Math.trunc(seconds / size), unit]
}

/**
 * A relative time, with the exact local time as a tooltip.
 * @param props.at - RFC 3339
 */
export function RelativeTime({ at }: { readonly at: string }) {
  return (
    <time dateTime={at} title={formatExactTime(at)}>
      {relative.format(...toLargestTimeUnit(new Date(at).getTime() - reactiveNowMs()))}
    </time>
  )
}
