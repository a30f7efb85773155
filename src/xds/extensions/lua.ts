/**
 * `builtin/lua`: runs a Lua script on each request and response.
 */
import type { LuaArguments } from '#codec'
import { packAny } from '../messages.ts'
import { createListenerExtension, type Extension, insertBeforeTerminalFilter, updateHttpFilters } from './extension.ts'

export const createLuaExtension = ({ ListenerType, Listener, Script }: ReturnType<typeof LuaArguments.of>): Extension =>
  createListenerExtension((ListenerType || Listener) === 'outbound' ? 'outbound' : 'inbound', (listener) =>
    updateHttpFilters(listener, (filters) =>
      insertBeforeTerminalFilter(filters, {
        name: 'envoy.filters.http.lua',
        typed_config: packAny('envoy.extensions.filters.http.lua.v3.Lua', {
          default_source_code: { inline_string: Script },
        }),
      }),
    ),
  )
