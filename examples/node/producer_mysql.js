// Adds an item to an order and enqueues a message, in one transaction.
import mysql from "mysql2/promise";

async function addItem(pool, orderId, item, note = "") {
  // A transaction needs one connection. pool.execute may take another for each statement.
  const conn = await pool.getConnection();
  try {
    await conn.beginTransaction();
    // Write the order's row first. Its lock keeps the order's messages in sequence.
    await conn.execute(
      "INSERT INTO orders (id, items) VALUES (?, 1) ON DUPLICATE KEY UPDATE items = items + 1",
      [orderId],
    );
    await conn.execute(
      "CALL outbox_enqueue('orders', CAST(? AS CHAR), 'item.added', ?, NULL, @id)",
      [orderId, JSON.stringify({ item, note })],
    );
    const [[{ id }]] = await conn.query("SELECT @id AS id");
    const [taken] = await conn.execute(
      "UPDATE stock SET quantity = quantity - 1 WHERE item = ? AND quantity > 0",
      [item],
    );
    if (taken.affectedRows === 0) throw new Error(`${item} is sold out`); // rolls back the message too
    await conn.commit();
    return id;
  } catch (err) {
    await conn.rollback();
    throw err;
  } finally {
    conn.release();
  }
}

const pool = mysql.createPool(process.env.OUTBOX_DSN);
console.log(await addItem(pool, ...process.argv.slice(2)));
await pool.end();
