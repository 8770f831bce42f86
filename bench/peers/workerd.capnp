# workerd with bench/subjects/durable-object.mjs.
# Filled in by bench/interfaces/subjects.ts: SUBJECT_PORT, DATA_DIR, HAS_SQLITE, STORAGE.
using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  services = [
    (name = "users", worker = .users),
    (name = "data", disk = (path = "DATA_DIR", writable = true)),
  ],
  sockets = [(name = "outside", address = "127.0.0.1:SUBJECT_PORT", http = (), service = "users")],
);

const users :Workerd.Worker = (
  compatibilityDate = "2026-01-01",
  modules = [(name = "users", esModule = embed "../../subjects/durable-object.mjs")],
  bindings = [(name = "USERS", durableObjectNamespace = "User")],
  durableObjectNamespaces = [
    (className = "User", uniqueKey = "users", enableSql = HAS_SQLITE, preventEviction = true),
  ],
  durableObjectStorage = (STORAGE),
);
