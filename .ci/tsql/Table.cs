using System.Collections.Generic;
using System.Linq;
using Microsoft.SqlServer.TransactSql.ScriptDom;

// A Table holds what the definitions say about a table's keys and values.
class Table
{
    // Keys has the columns of each index, by its name. The primary key is also index 1.
    public readonly Dictionary<string, List<string>> Keys = new Dictionary<string, List<string>>();
    readonly List<BooleanExpression> checks;

    // All returns the tables that a script creates, by name.
    public static Dictionary<string, Table> All(List<TSqlBatch> batches)
    {
        var tables = new Dictionary<string, Table>();
        foreach (var create in batches.SelectMany(Tree.All<CreateTableStatement>))
            tables[create.SchemaObjectName.BaseIdentifier.Value] = new Table(create.Definition);
        foreach (var index in batches.SelectMany(Tree.All<CreateIndexStatement>))
        {
            if (tables.TryGetValue(index.OnName.BaseIdentifier.Value, out var table))
                table.Keys[index.Name.Value] = Names(index.Columns);
        }
        return tables;
    }

    Table(TableDefinition definition)
    {
        foreach (var key in definition.TableConstraints.OfType<UniqueConstraintDefinition>())
        {
            if (key.IsPrimaryKey)
                Keys["1"] = Names(key.Columns);
            if (key.ConstraintIdentifier != null)
                Keys[key.ConstraintIdentifier.Value] = Names(key.Columns);
        }
        checks = Tree.All<CheckConstraintDefinition>(definition).Select(c => c.CheckCondition).ToList();
    }

    // MayImply reports whether a CHECK could make a condition on a column true for every row. Any CHECK
    // that names the column can imply a range. An equality takes one that bounds the column, outside any OR.
    public bool MayImply(string column, Condition condition)
    {
        if (!condition.IsLiteral)
            return false;
        if (condition.IsEquality)
            return checks.SelectMany(Condition.All).Any(c => c.Column == column);
        return checks.SelectMany(Tree.All<ColumnReferenceExpression>).Any(c => Condition.Name(c) == column);
    }

    static List<string> Names(IList<ColumnWithSortOrder> columns) => columns.Select(c => Condition.Name(c.Column)).ToList();
}
