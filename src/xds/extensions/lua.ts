/**
 * `builtin/lua`: runs a Lua script on each request and response.
 */
import type { LuaArguments } from '#codec'
import { luaFilter } from '../resources/http-manager.ts'
import { createListenerExtension, type Extension, withHttpFilter } from './extension.ts'

export const createLuaExtension = ({ ListenerType, Listener, Script }: ReturnType<typeof LuaArguments.of>): Extension =>
  createListenerExtension(ListenerType || Listener, (listener) => withHttpFilter(listener, luaFilter(Script)))
