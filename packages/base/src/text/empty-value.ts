const LINE_ENDS = [0x0a, 0x0d]

/** Windows PowerShell writes a byte order mark before a line end. In UTF-16, each line end has a zero byte. */
const MARKED_FORMS = [
  { mark: [0xef, 0xbb, 0xbf], emptyBytes: LINE_ENDS },
  { mark: [0xff, 0xfe], emptyBytes: [0x0a, 0x0d, 0x00] },
]
const UNMARKED_FORM = { mark: [], emptyBytes: LINE_ENDS }

/** Whether the value of a secret has nothing but line ends, as the output of `echo "$UNSET"` has. */
export function isEmptyValue(value: string | Uint8Array): boolean {
  if (typeof value === 'string') return /^\uFEFF?[\r\n]*$/.test(value)
  const form = MARKED_FORMS.find(({ mark }) => mark.every((byte, at) => value[at] === byte)) ?? UNMARKED_FORM
  return value.subarray(form.mark.length).every((byte) => form.emptyBytes.includes(byte))
}
