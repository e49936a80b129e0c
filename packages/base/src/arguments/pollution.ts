// A bug in an application's merge of JSON can add fields to `Object.prototype`. Each object that lacks them then
// inherits them.

/** Throws a `TypeError` if each object inherits this field. */
export function checkNotPolluted(name: string): void {
  if (name in Object.prototype) throw new TypeError(`Object.prototype.${name} is set; fix the code that pollutes it`)
}

/** Call it before a decision on zones. A node, a token or a secret without a zone lacks the field. */
export function checkNoInheritedZone(): void {
  checkNotPolluted('zone')
  checkNotPolluted('zones')
}

/** Reads a field, but not from `Object.prototype`. Use it where a throw would stop a replay, a snapshot or a renewal. */
export const readField = <Fields extends object, Name extends keyof Fields>(
  fields: Fields,
  name: Name,
): Fields[Name] | undefined =>
  fields[name] === (Object.prototype as Fields)[name] && !Object.hasOwn(fields, name) ? undefined : fields[name]

/** Copies all fields but those of `Object.prototype`, which `spawn` would pass on from its option `env`. */
export function withoutPrototype<Fields extends object>(fields: Fields): Fields {
  const copy = Object.create(null) as Fields
  for (const name in fields) if (readField(fields, name) !== undefined) copy[name] = fields[name]
  return copy
}
