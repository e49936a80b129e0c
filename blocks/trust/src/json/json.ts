/** A JSON value in signed metadata. Objects are `Map`s, so that names such as `__proto__` have no special meaning. */
export type Json = null | boolean | number | string | readonly Json[] | JsonObject

/** A JSON object in signed metadata, as a map from the names of its members to their values. */
export type JsonObject = ReadonlyMap<string, Json>
