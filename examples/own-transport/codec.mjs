export const encode = (value) => Buffer.from(JSON.stringify(value))
export const decode = (bytes) => JSON.parse(bytes.toString())
