// Bytes as text, JSON or hex, and back. No conversion changes a byte that the user did not edit.

export const utf8 = (text) => new TextEncoder().encode(text);
export const fromBase64 = (text) => Uint8Array.from(atob(text), (c) => c.charCodeAt(0));
export const hexPairs = (data) => Array.from(data, (b) => b.toString(16).padStart(2, "0"));

/** textOf decodes printable UTF-8, and returns null for anything else. */
export function textOf(data) {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(data);
    return /[^\P{Cc}\t\r\n]/u.test(text) ? null : text;
  } catch {
    return null;
  }
}

/** label shows a key on one line, with \xNN for unprintable bytes. */
export function label(data) {
  const text = textOf(data);
  if (text !== null && !/[\t\r\n]/.test(text)) return text || "(empty)";
  return hexPairs(data).map((pair, i) => printable(data[i]) ?? "\\x" + pair).join("");
}

const printable = (b) => (b >= 32 && b < 127 ? String.fromCharCode(b) : null);

/** formatsOf lists the formats that can show data, the best first. */
export function formatsOf(data) {
  const text = textOf(data);
  if (text === null) return ["hex"];
  try {
    return typeof JSON.parse(text) === "object" ? ["json", "text", "hex"] : ["text", "json", "hex"];
  } catch {
    return ["text", "hex"];
  }
}

/** indent formats JSON token by token: parsing would round large numbers and reorder fields. */
function indent(json) {
  let depth = 0;
  const newline = (by) => "\n" + "  ".repeat(Math.max(0, Math.min(40, (depth += by))));
  return json.replace(/"(?:[^"\\]|\\.)*"?|\{\}|\[\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") return token + newline(1);
    if (token === "}" || token === "]") return newline(-1) + token;
    if (token === ",") return token + newline(0);
    return token === ":" ? ": " : token.trim();
  });
}

const rows = (data) => Array.from({ length: Math.ceil(data.length / 16) }, (_, i) => data.subarray(16 * i, 16 * i + 16));

/** show formats data for reading. */
export function show(data, format) {
  if (format !== "hex") return (format === "json" ? indent : String)(new TextDecoder().decode(data));
  return rows(data).map((row, i) => [
    (16 * i).toString(16).padStart(4, "0"), hexPairs(row).join(" ").padEnd(47), Array.from(row, (b) => printable(b) ?? ".").join(""),
  ].join("  ")).join("\n");
}

/**
 * draft prepares data for a textarea, which turns every line ending into LF. CRLF is restored by
 * parse; a value with mixed endings is edited as hex.
 */
export function draft(data, format) {
  const text = format === "hex" ? null : textOf(data);
  const crlf = text?.includes("\r");
  if (text !== null && !(crlf && /\r(?!\n)|(?<!\r)\n/.test(text))) return { format, text, crlf };
  return { format: "hex", text: rows(data).map((row) => hexPairs(row).join(" ")).join("\n") };
}

/** parse returns the bytes of a draft, or throws if the text is not in its format. */
export function parse({ format, text, crlf }) {
  if (format === "hex") {
    const words = text.split(/\s+/);
    const bad = words.find((w) => w.length % 2 === 1 || /[^0-9a-f]/i.test(w));
    if (bad) throw new Error(`“${bad.slice(0, 20)}” is not hex. Write two digits for each byte, as in 00 7f ff.`);
    return Uint8Array.from(words.join("").match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
  }
  try {
    if (format === "json") JSON.parse(text);
  } catch (error) {
    throw new Error(`This is not valid JSON: ${error.message}.`);
  }
  return utf8(crlf ? text.replace(/\r?\n/g, "\r\n") : text);
}
