// The forms of the answers of the SQL functions. The owner of the database can replace those functions.

type Check = (value: unknown) => boolean

const isString: Check = (value) => typeof value === 'string'
/** A `bigint` of PostgreSQL, as text. */
const isDecimal: Check = (value) => typeof value === 'string' && /^-?\d{1,19}$/.test(value)
const isListOf =
  (isItem: Check): Check =>
  (value) =>
    Array.isArray(value) && value.every(isItem)
const hasFields = (fields: Readonly<Record<string, Check>> | readonly Check[]): Check => {
  const checks = Object.entries(fields)
  return (value) => checks.every(([name, isValid]) => isValid(Reflect.get(Object(value) as object, name)))
}

const hasColumns = hasFields([
  isString,
  (base64) => base64 === null || isString(base64),
  isDecimal,
  isDecimal,
  isDecimal,
  isDecimal,
])
const isRows = isListOf((row) => Array.isArray(row) && hasColumns(row))
const isRange = hasFields({ revision: isDecimal, rows: isRows })

/** For each call, whether an answer has the form that its SQL function returns. */
export const IS_ANSWER: Readonly<
  Record<'changes' | 'compact' | 'lease' | 'range' | 'ranges' | 'revoke' | 'txn', Check>
> = {
  changes: hasFields({ revision: isDecimal, compacted: isDecimal, watches: isListOf(isRows) }),
  compact: () => true,
  lease: Number.isSafeInteger,
  range: isRange,
  ranges: isListOf(isRange),
  revoke: Number.isSafeInteger,
  txn: hasFields({ revision: isDecimal, succeeded: (value) => typeof value === 'boolean', ranges: isListOf(isRange) }),
}
