using System.Collections.Generic;
using System.Linq;
using Microsoft.SqlServer.TransactSql.ScriptDom;

// Tree searches a syntax tree.
class Tree : TSqlFragmentVisitor
{
    readonly List<TSqlFragment> nodes = new List<TSqlFragment>();

    public override void Visit(TSqlFragment node) => nodes.Add(node);

    // All returns the nodes of a type, the root included.
    public static List<T> All<T>(TSqlFragment root)
    {
        var tree = new Tree();
        root?.Accept(tree);
        return tree.nodes.OfType<T>().ToList();
    }

    // Contains reports whether inner lies within outer.
    public static bool Contains(TSqlFragment outer, TSqlFragment inner) =>
        outer.FirstTokenIndex <= inner.FirstTokenIndex && inner.LastTokenIndex <= outer.LastTokenIndex;
}
