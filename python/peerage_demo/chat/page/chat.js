// The page of the chat. A websocket connects it to one of the workers. If that worker dies, the page connects to another
// one, gets the last messages again, and adds those that it does not have.

const $ = id => document.getElementById(id);
const room = location.pathname.split("/").pop();
const shown = new Map();            // messages by id
const unsaved = new Map();          // own messages by token, until a worker has saved them
const typing = new Map();           // names, and when their dots disappear
let socket, worker, moved, me = localStorage.name, attempts = 0, typedAt = 0;

const hue = text => [...text].reduce((sum, char) => (sum * 31 + char.codePointAt(0)) % 997, 7) * 137 % 360;
const isAtEnd = () => $("stream").scrollHeight - $("stream").scrollTop - $("stream").clientHeight < 80;
const scroll = () => $("stream").scrollTo(0, $("stream").scrollHeight);

function make(kind, classes, text = "") {
  const made = document.createElement(kind);
  made.className = classes;
  made.textContent = text;
  return made;
}

function face(name) {
  const made = make("span", "face", [...name][0].toUpperCase());
  made.style.setProperty("--hue", hue(name));
  return made;
}

// -- messages

function add(message) {
  if (shown.has(message.id)) return false;
  const stays = isAtEnd();
  unsaved.get(message.token)?.item.remove();
  unsaved.delete(message.token);
  const item = make("li", message.name === me ? "message own" : "message");
  item.dataset.id = message.id;
  item.dataset.name = message.name;
  const time = new Date(message.at * 1000).toLocaleTimeString([], { hour: "numeric", minute: "2-digit" });
  item.append(face(message.name), make("p", "by", `${message.name} · ${time}`), make("p", "bubble", message.text));
  item.title = time;
  // Nearly always it is the newest.
  let before = $("messages").lastElementChild;
  while (before && Number(before.dataset.id) >= message.id) before = before.previousElementSibling;
  before ? before.after(item) : $("messages").prepend(item);
  shown.set(message.id, item);
  group(item);
  group(item.nextElementSibling);
  if (stays || message.name === me) scroll();
  return true;
}

// Messages of one person in a row have one name and one face.
function group(item) {
  const before = item?.previousElementSibling;
  const follows = Boolean(before?.dataset.name) && before.dataset.name === item.dataset.name;
  item?.classList.toggle("follows", follows);
  before?.classList.toggle("followed", follows);
}

function note(text) {
  const stays = isAtEnd();
  const item = make("li", "note", text);
  item.dataset.id = $("messages").lastElementChild?.dataset.id ?? 0;
  $("messages").append(item);
  if (stays) scroll();
}

// It is pale until it comes back from a worker.
function say(text) {
  const token = Array.from(crypto.getRandomValues(new Uint32Array(4)), part => part.toString(36)).join("");
  const item = make("li", "message own pale");
  item.append(make("p", "bubble", text));
  $("unsaved").append(item);
  unsaved.set(token, { text, item });
  tell({ op: "say", token, text });
  scroll();
}

// -- what the worker says

const hear = {
  hello({ worker: now }) {
    attempts = 0;
    document.body.classList.remove("offline");
    $("worker").style.setProperty("--hue", hue(now));
    $("worker").lastElementChild.textContent = now;
    moved = worker && worker !== now && `Worker ${worker} is gone. You are at worker ${now} now`;
    worker = now;
  },
  history({ messages, lost }) {
    const missed = messages.filter(add).length;
    const reason = moved || (lost && "A worker died");
    const found = missed ? `What you missed is here now: ${missed}` : "You have missed nothing";
    if (reason) note(`${reason}. ${found}.`);
    moved = null;
    for (const [token, { text }] of unsaved) tell({ op: "say", token, text });
  },
  said(message) {
    typing.delete(message.name);
    showTyping();
    add(message);
  },
  types({ name }) {
    if (name === me) return;
    typing.set(name, Date.now() + 3000);
    showTyping();
    setTimeout(showTyping, 3050);
  },
  waves({ name }) {
    note(`${name} waves at you 👋`);
  },
  left({ name }) {
    note(`${name} has left`);
  },
  here({ people, workers }) {
    $("summary").textContent = `${people.length} ${people.length === 1 ? "person" : "people"} · ${Object.keys(workers).length} workers`;
    $("people").replaceChildren(...people.filter(name => name !== me).slice(0, 5).map(name => {
      const item = make("li", ""), button = make("button", "");
      button.title = button.ariaLabel = `Wave at ${name}`;
      button.append(face(name));
      button.onclick = () => tell({ op: "wave", to: name });
      item.append(button);
      return item;
    }));
    $("worker-list").replaceChildren(...Object.entries(workers).map(([name, visitors]) => {
      const item = make("li", ""), button = make("button", "", "Kill");
      item.style.setProperty("--hue", hue(name));
      button.type = "button";
      button.onclick = () => tell({ op: "kill", worker: name });
      item.append(make("i", ""), make("b", "", name), make("span", "", visitors.join(", ")), button);
      return item;
    }));
  },
};

function showTyping() {
  for (const [name, until] of typing) if (until < Date.now()) typing.delete(name);
  const stays = isAtEnd();
  $("typing").hidden = !typing.size;
  $("typists").textContent = [...typing.keys()].join(", ");
  if (stays) scroll();
}

// -- the connection

const tell = said => socket?.readyState === WebSocket.OPEN && (socket.send(JSON.stringify(said)), true);

function connect() {
  const url = new URL(`/room/${room}/live`, location);
  url.protocol = url.protocol.replace("http", "ws");
  url.searchParams.set("name", me);
  socket = new WebSocket(url);
  socket.onmessage = event => {
    const said = JSON.parse(event.data);
    hear[said.op](said);
  };
  socket.onclose = () => {
    document.body.classList.add("offline");
    $("summary").textContent = "Connecting…";
    // Not all pages of a dead worker come at the same moment.
    setTimeout(connect, Math.min(5000, 200 * 2 ** attempts++) * (0.5 + Math.random()));
  };
}

// -- what the visitor does

$("composer").onsubmit = event => {
  event.preventDefault();
  const text = $("text").value.trim();
  if (text) say(text);
  $("text").value = "";
  typedAt = 0;
};
$("text").onkeydown = event => {
  if (event.key === "Enter" && !event.shiftKey && !event.isComposing) {
    event.preventDefault();
    $("composer").requestSubmit();
  }
};
$("text").oninput = () => {
  if (Date.now() - typedAt > 2000 && tell({ op: "type" })) typedAt = Date.now();
};
$("worker").onclick = () => $("workers").showModal();
$("join").oncancel = event => event.preventDefault();
$("join").onclose = () => {
  localStorage.name = me = $("name").value.trim();
  connect();
};

$("room").textContent = document.title = decodeURIComponent(room);
me ? connect() : $("join").showModal();
