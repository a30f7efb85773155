/**
 * Per-browser UI settings in localStorage: live updates and the colour scheme. The token is never stored here.
 */
import { effect, signal } from '@preact/signals'

const SETTINGS_STORAGE_KEY = 'hanse-settings'

/** The colour scheme; `system` follows the operating system. */
export type ColourScheme = 'system' | 'light' | 'dark'

export interface UiSettings {
  /** Whether pages update automatically when their data changes. */
  readonly isLive: boolean
  readonly colours: ColourScheme
}

const DEFAULTS: UiSettings = { isLive: true, colours: 'system' }

export const uiSettings = signal(read())

/** Updates and persists the settings. */
export function updateSettings(changes: Partial<UiSettings>): void {
  uiSettings.value = { ...uiSettings.value, ...changes }
  try {
    localStorage.setItem(SETTINGS_STORAGE_KEY, JSON.stringify(uiSettings.value))
  } catch {
    // If localStorage is unavailable, the settings last only until the page is reloaded.
  }
}

export function applyColourScheme(): void {
  effect(() => {
    const { colours } = uiSettings.value
    document.documentElement.style.colorScheme = colours === 'system' ? '' : colours
  })
}

/** Loads the stored settings, ignoring invalid values. */
function read(): UiSettings {
  try {
    const kept: Partial<Record<keyof UiSettings, unknown>> = JSON.parse(
      localStorage.getItem(SETTINGS_STORAGE_KEY) ?? '{}',
    )
    const { colours } = kept
    return {
      isLive: kept.isLive !== false,
      colours: colours === 'light' || colours === 'dark' ? colours : DEFAULTS.colours,
    }
  } catch {
    return DEFAULTS
  }
}
