/**
 * The application shell (datacenter selector, navigation and account) and the router that maps URLs to pages.
 */

import { Fragment } from 'preact'
import { useMemo } from 'preact/hooks'
import { AclListPage, AclRecordPage, parseAclKind } from './access/access-page.tsx'
import { AuthMethodPage, AuthMethodsPage } from './access/auth-methods.tsx'
import { ComponentGalleryPage } from './components-page.tsx'
import { ConfigEntryPage, CreateConfigEntry } from './config/config-entry-page.tsx'
import { ConfigPage } from './config/config-page.tsx'
import { DatacenterMenu } from './federation/datacenter-menu.tsx'
import { FederationPage } from './federation/federation-page.tsx'
import { PrimaryUnreachableBanner } from './federation/federation-problems.tsx'
import { IntentionPage } from './intentions/intention-page.tsx'
import { IntentionsPage } from './intentions/intentions-page.tsx'
import { KvPage } from './keys/keys-page.tsx'
import { NodePage } from './nodes/node-page.tsx'
import { NodesPage } from './nodes/nodes-page.tsx'
import { PageIcon } from './page-icon.tsx'
import { LocalTokenBanner, LoginDialog, LoginStatus } from './parts/login.tsx'
import { Notice, Page } from './parts/parts.tsx'
import { currentRoute, PAGES, type PageName, pageUrl, type UiRoute } from './parts/router.ts'
import { serverInfo } from './server/facts.ts'
import { InstancePage } from './services/instance-page.tsx'
import { PeersPage } from './services/peers-page.tsx'
import { ProxiesPage } from './services/proxies-page.tsx'
import { ServicePage } from './services/service-page.tsx'
import { ServicesPage } from './services/services-page.tsx'
import { SettingsPage } from './settings-page.tsx'
import { TrafficPage } from './traffic/traffic-page.tsx'

const TITLES: Readonly<Record<PageName, string>> = {
  federation: 'Federation',
  peers: 'Peers',
  services: 'Services',
  traffic: 'Traffic',
  proxies: 'Proxies',
  nodes: 'Nodes',
  intentions: 'Intentions',
  kv: 'Key/Value',
  config: 'Config entries',
  acls: 'Access',
  settings: 'Settings',
}

export function AppShell() {
  const { datacenter, page } = currentRoute.value
  return (
    <>
      <a class="skip" href="#page">
        Skip to content
      </a>
      <header class="side">
        <DatacenterMenu />
        <nav class="pages" aria-label="Pages">
          <ul>
            {PAGES.filter((name) => name !== 'acls' || serverInfo.accessControl).map((name) => (
              <li key={name}>
                <a href={pageUrl(datacenter, name)} aria-current={name === page ? 'page' : undefined}>
                  <PageIcon page={name} />
                  {TITLES[name]}
                </a>
              </li>
            ))}
          </ul>
        </nav>
        <div class="user">
          <LoginStatus />
          <p class="soft version">
            <svg class="logo" viewBox="0 0 32 32" aria-hidden="true">
              <path d="M9 9v14M23 9v14M9 16h14" />
              <circle cx="9" cy="9" r="3" />
              <circle cx="23" cy="23" r="3" />
            </svg>
            Hanse {serverInfo.version}
          </p>
        </div>
      </header>
      <main id="page">
        <PrimaryUnreachableBanner />
        <LocalTokenBanner />
        <CurrentPage />
      </main>
      <LoginDialog />
    </>
  )
}

function CurrentPage() {
  const at = currentRoute.value
  // The key omits the query parameters, so that changing them does not remount the page.
  const key = [at.datacenter, at.page, ...at.names].join('/')
  const page = useMemo(() => pageOf(at), [key])
  return <Fragment key={key}>{page}</Fragment>
}

function pageOf({ datacenter, page, names, query }: UiRoute) {
  const [first = '', second = '', node = '', id = '', part = ''] = names
  switch (page) {
    case 'federation':
      return <FederationPage datacenter={datacenter} />
    case 'peers':
      return <PeersPage datacenter={datacenter} />
    case 'services':
      if (first === '') return <ServicesPage datacenter={datacenter} />
      if (second === 'instances' && id !== '') {
        return <InstancePage datacenter={datacenter} service={first} node={node} id={id} tab={part} />
      }
      return <ServicePage datacenter={datacenter} service={first} tab={second} />
    // Consul's UI uses this URL to show the routing of a service that has config entries but is not registered.
    case 'routing-config':
      return <ServicePage datacenter={datacenter} service={first} tab="routing" />
    case 'traffic':
      return <TrafficPage datacenter={datacenter} />
    case 'proxies':
      return <ProxiesPage datacenter={datacenter} />
    case 'nodes':
      if (first === '') return <NodesPage datacenter={datacenter} />
      return <NodePage datacenter={datacenter} node={first} tab={second} />
    case 'intentions':
      if (first === '') return <IntentionsPage datacenter={datacenter} />
      return <IntentionPage datacenter={datacenter} names={names} />
    case 'kv':
      return <KvPage datacenter={datacenter} names={names} />
    case 'config':
      if (first === 'create') return <CreateConfigEntry datacenter={datacenter} />
      if (first === '' || second === '') return <ConfigPage datacenter={datacenter} />
      return <ConfigEntryPage datacenter={datacenter} kind={first} name={names.slice(1).join('/')} />
    case 'acls': {
      if (first === 'auth-methods') {
        if (second === '') return <AuthMethodsPage datacenter={datacenter} />
        return <AuthMethodPage datacenter={datacenter} name={second} like={query.get('like') ?? ''} />
      }
      const kind = parseAclKind(first)
      if (second === '') return <AclListPage datacenter={datacenter} kind={kind} />
      return <AclRecordPage datacenter={datacenter} kind={kind} id={second} like={query.get('like') ?? ''} />
    }
    case 'components':
      return <ComponentGalleryPage datacenter={datacenter} />
    case 'settings':
      return <SettingsPage datacenter={datacenter} />
    default:
      return (
        <Page title="Page not found" datacenter={datacenter}>
          <Notice title={`There is no page named "${page}"`}>
            <p>
              <a href={pageUrl(datacenter, 'federation')}>Go to the federation overview</a>
            </p>
          </Notice>
        </Page>
      )
  }
}
