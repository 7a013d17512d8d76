// Requests for keys and values. A key is named as in listings: {bucket, key, encoding}.

import { query, send } from "./api.js";
import { link } from "./parts.js";
import { formatsOf, fromBase64, hexPairs, label, utf8 } from "./value.js";

const keyBytes = (k) => (k.encoding === "base64" ? fromBase64 : utf8)(k.key ?? "");
export const keyLabel = (k) => label(keyBytes(k));

/** keyLink opens a key in the data browser. The empty key is told from no key by its encoding. */
export const keyLink = (k, more) => link("data", { bucket: k.bucket, ...more, key: k.key, encoding: k.key ? k.encoding : "base64" });

/** segment escapes bytes for a path. Browsers resolve "." and ".." even if escaped, which would address something else. */
export function segment(data) {
  const text = hexPairs(data).map((pair) => "%" + pair).join("");
  if (/^(%2e){1,2}$/.test(text)) throw new Error("Browsers cannot address the names “.” and “..”: use the command line");
  return text;
}

export const bucketPath = (bucket) => "/v1/buckets/" + segment(utf8(bucket));
const listPath = (bucket) => "/v1/kv/" + segment(utf8(bucket));
const keyPath = (k) => listPath(k.bucket) + "/" + segment(keyBytes(k));

/** listKeys reads one page: {keys, complete, missing, next}. */
export async function listKeys(bucket, params) {
  const res = await send("GET", listPath(bucket) + query({ list: "keys", ...params }));
  const lines = (await res.text()).split("\n").filter(Boolean).map((line) => JSON.parse(line));
  return { ...lines.pop(), keys: lines.map((item) => ({ ...item, bucket })) };
}

/** readKey returns a key's values: none if it is missing, several if it has siblings. */
export async function readKey(k) {
  const path = keyPath(k);
  const res = await send("GET", path, { accept: [300, 404] });
  let values = [];
  if (res.status === 300) values = (await res.json()).map((v) => fromBase64(v ?? ""));
  else if (res.ok) values = [new Uint8Array(await res.arrayBuffer())];
  const expires = res.headers.get("Expires");
  return {
    ...k, path, values: values.map((data) => ({ data, formats: formatsOf(data) })),
    hash: res.headers.get("X-Ringcore-Type") === "hash",
    etag: res.headers.get("ETag"), expires: expires && new Date(expires).toISOString(),
  };
}

/** change writes or deletes a key only if it is still as it was read. */
async function change(method, read, params, body) {
  const exists = read.values?.length > 0;
  const headers = exists ? { "If-Match": read.etag } : { "If-None-Match": "*" };
  if (read.hash && body) headers["X-Ringcore-Type"] = "hash";
  const res = await send(method, keyPath(read) + query(params), { headers, body, accept: [300, 412] });
  if (res.status !== 412) return;
  throw new Error(exists ? "Somebody has changed this key since you read it, so it was left alone. Cancel to see its current value."
    : "This key exists already. Choose another name, or open the key to edit it.");
}

export const writeKey = (read, data) => change("PUT", read, { expires: read.expires }, data);
export const deleteKey = (read) => change("DELETE", read, {});
