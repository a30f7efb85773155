/**
 * The settings page. Changes apply immediately and only to this browser.
 */
import { Page } from './parts/parts.tsx'
import { type ColourScheme, uiSettings, updateSettings } from './server/settings.ts'

const COLOURS: Readonly<Record<ColourScheme, string>> = { system: 'System', light: 'Light', dark: 'Dark' }

export function SettingsPage({ datacenter }: { readonly datacenter: string }) {
  return (
    <Page title="Settings" datacenter={datacenter}>
      <p class="soft">These settings are stored in this browser and do not affect other users.</p>
      <LiveSetting />
      <ColoursSetting />
    </Page>
  )
}

function LiveSetting() {
  return (
    <section class="card">
      <h2>Live updates</h2>
      <label class="switch">
        <input
          type="checkbox"
          checked={uiSettings.value.isLive}
          aria-describedby="live-hint"
          onChange={({ currentTarget: { checked } }) => updateSettings({ isLive: checked })}
        />
        Show changes as they happen
      </label>
      <p class="soft" id="live-hint">
        When this is off, a page only refreshes when you open it or make a change.
      </p>
    </section>
  )
}

function ColoursSetting() {
  return (
    <section class="card">
      <fieldset class="choices">
        <legend>Colours</legend>
        {(Object.keys(COLOURS) as ColourScheme[]).map((name) => (
          <label key={name}>
            <input
              type="radio"
              name="colours"
              checked={uiSettings.value.colours === name}
              onChange={() => updateSettings({ colours: name })}
            />
            {COLOURS[name]}
          </label>
        ))}
      </fieldset>
    </section>
  )
}
