// Global types for the JSDoc annotations. Browsers never load this file. `scripts/lint/lint-console.sh` generates the module
// `openapi` from docs/openapi.json.
import type { components, paths } from 'openapi'

/**
 * The API description marks no field as required, so these types check the names and types of fields, but not their presence. The
 * API omits absent fields, and code must still allow for that.
 */
type Present<T> = T extends (infer Item)[]
  ? Present<Item>[]
  : T extends object
    ? { [K in keyof T]-?: Present<T[K]> }
    : T

/** Replaces each path parameter with `{}`, which is the type that `encodeSegment` returns. */
type Pattern<Path> = Path extends `${infer Head}{${string}}${infer Tail}` ? `${Head}{}${Pattern<Tail>}` : Path
type Routes = { [Path in keyof paths as Pattern<Path>]: paths[Path] }
type Operation<Path extends keyof Routes, M extends ApiMethod> = Routes[Path][Lowercase<M>]
type Json<T> = { content: { 'application/json': T } }

declare global {
  /** A message or enum that the API returns, by its name in docs/openapi.json, such as `Api<'StoredJob'>`. */
  type Api<Name extends keyof components['schemas']> = Present<components['schemas'][Name]>
  /** A message in which every field is optional, such as one that the console builds. */
  type ApiInput<Name extends keyof components['schemas']> = components['schemas'][Name]

  type ApiMethod = 'GET' | 'POST' | 'DELETE'
  /** The paths that accept a method. */
  type ApiPath<M extends ApiMethod = 'GET'> = {
    [Path in keyof Routes]: Operation<Path, M> extends object ? Path : never
  }[keyof Routes]
  /** The response of a route. */
  type ApiResponse<Path extends keyof Routes, M extends ApiMethod = 'GET'> =
    Operation<Path, M> extends { responses: { 200: Json<infer Body> } } ? Present<Body> : never
  /** The query parameters of a route. Only their names are checked, because most values come from the page's URL. */
  type ApiQuery<Path extends keyof Routes> =
    Operation<Path, 'GET'> extends { parameters: { query?: infer Query } }
      ? { [Name in keyof NonNullable<Query>]?: import('./api.js').Query[string] }
      : never

  /** Anything that a template can render. */
  type Content = import('preact').ComponentChildren
  /** An event of a form control. */
  type ControlEvent = Event & { target: HTMLInputElement }
}
