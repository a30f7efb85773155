/**
 * Renders an object of the route model from a table that gives the Envoy fields for each of its properties.
 */

type FieldTable<Model, Fields> = { readonly [K in keyof Required<Model>]: (value: NonNullable<Model[K]>) => Fields }

/** Returns a renderer that keeps the order of the properties, and skips any that is absent, false or an empty list. */
export function fieldRenderer<Model, Fields extends object>(table: FieldTable<Model, Fields>) {
  return (model: Model): Partial<Fields> => {
    const fields = {}
    for (const key in model) {
      const value = model[key]
      if (value === undefined || value === null || value === false) continue
      if (!Array.isArray(value) || value.length > 0) Object.assign(fields, table[key](value))
    }
    return fields
  }
}
