// Decodes the descriptors of Protocol Buffers during the build. Generated code has them in base64. To decode them at a
// start, the library would first build the schema of all descriptors, which is larger than our own.
import { fromBinary } from '@bufbuild/protobuf'
import { protoCamelCase } from '@bufbuild/protobuf/reflect'
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt'

const RUNTIME = '\0descriptors'

/** Does the rest of the library's `fileDesc`. A message inherits the defaults of the fields that are not set. */
export const RUNTIME_CODE = `
import { createFileRegistry } from '@bufbuild/protobuf'

export function decodedFileDesc(json, imports = []) {
  const [defaults, root] = JSON.parse(json)
  const revive = (stored) => {
    const message = Object.assign(Object.create(defaults[stored.$]), stored)
    for (const key in stored) {
      const value = stored[key]
      if (Array.isArray(value)) message[key] = value.map((item) => (typeof item === 'object' ? revive(item) : item))
      else if (typeof value === 'object') message[key] = revive(value)
    }
    return message
  }
  const proto = revive(root)
  proto.dependency = imports.map((file) => file.proto.name)
  return createFileRegistry(proto, (name) => imports.find((file) => file.proto.name === name)).getFile(proto.name)
}`

/** Returns the JSON for `decodedFileDesc`. In each message, `$` is the position of its defaults. */
export function decodeDescriptor(base64) {
  const [types, defaults] = [[], []]
  const store = (_key, value) => {
    if (typeof value !== 'object' || Array.isArray(value)) return value
    const { $typeName, ...own } = value
    if ($typeName === undefined) throw new Error('a descriptor has bytes or unknown fields')
    if ($typeName.endsWith('.FieldDescriptorProto')) own.jsonName ??= protoCamelCase(own.name)
    if (!types.includes($typeName)) defaults[types.push($typeName) - 1] = { ...Object.getPrototypeOf(value), $typeName }
    for (const [key, member] of Object.entries(own)) {
      if (!Array.isArray(member) || member.length > 0) continue
      defaults[types.indexOf($typeName)][key] = []
      delete own[key]
    }
    return { $: types.indexOf($typeName), ...own }
  }
  const root = JSON.stringify(fromBinary(FileDescriptorProtoSchema, Buffer.from(base64, 'base64')), store)
  return `[${JSON.stringify(defaults)},${root}]`
}

const CALL = /\bfileDesc\("([\w+/=]+)"/g

export const decodedDescriptors = {
  name: 'decoded-descriptors',
  resolveId: { filter: { id: /^\0descriptors$/ }, handler: () => RUNTIME },
  load: { filter: { id: /^\0descriptors$/ }, handler: () => ({ code: RUNTIME_CODE, moduleSideEffects: false }) },
  transform: {
    // We use only these of the library's own types.
    filter: {
      id: { include: /_pb\.[jt]s$/, exclude: /\/wkt\/gen\/google\/protobuf\/(?!any|duration|struct|timestamp)/ },
      code: 'fileDesc("',
    },
    handler: (code) =>
      `import { decodedFileDesc } from ${JSON.stringify(RUNTIME)};${code.replaceAll(CALL, (_call, base64) => `decodedFileDesc(${JSON.stringify(decodeDescriptor(base64))}`)}`,
  },
}
