// Receives signed webhooks, and puts each added item on the packing list once.
import express from "express";
import mysql from "mysql2/promise";
import { Webhook } from "standardwebhooks";

const webhook = new Webhook(process.env.WEBHOOK_SECRET);
const pool = mysql.createPool(process.env.OUTBOX_DSN);

// The id and the effect commit together. After an error, the relay gets a 500 and retries.
async function pack(event) {
  const conn = await pool.getConnection();
  try {
    await conn.beginTransaction();
    // Without the cast, one numeric id would make MySQL round all later ones on this statement.
    await conn.execute("CALL outbox_inbox_record('packing', CAST(? AS CHAR), @is_new)", [event.id]);
    const [[{ isNew }]] = await conn.query("SELECT @is_new AS isNew");
    if (isNew) {
      await conn.execute(
        "INSERT INTO packing_list (order_id, item, note) VALUES (?, ?, ?)",
        [event.subject, event.data.item, event.data.note],
      );
    }
    await conn.commit();
  } catch (err) {
    await conn.rollback();
    throw err;
  } finally {
    conn.release();
  }
}

const app = express();

// The signature covers the body as it arrived, so express.json must not parse it first.
app.post("/events", express.raw({ type: "*/*", limit: "2mb" }), async (req, res) => {
  let event;
  try {
    event = webhook.verify(req.body, req.headers);
  } catch {
    return res.sendStatus(401);
  }
  if (event.type === "item.added") await pack(event);
  res.sendStatus(204);
});

app.listen(process.env.PORT ?? 8000, "127.0.0.1", (err) => {
  if (err) throw err;
});
