/**
 * `builtin/lua`: runs a Lua script on each request and response.
 */
import type { LuaArguments } from '#codec'
import { typed } from '../messages.ts'
import { type Extension, insertBeforeTerminalFilter, listenerExtension, withHttpFilters } from './extension.ts'

export const lua = ({ ListenerType, Listener, Script }: ReturnType<typeof LuaArguments.of>): Extension =>
  listenerExtension((ListenerType || Listener) === 'outbound' ? 'outbound' : 'inbound', (listener) =>
    withHttpFilters(listener, (filters) =>
      insertBeforeTerminalFilter(filters, {
        name: 'envoy.filters.http.lua',
        typed_config: typed('envoy.extensions.filters.http.lua.v3.Lua', {
          default_source_code: { inline_string: Script },
        }),
      }),
    ),
  )
